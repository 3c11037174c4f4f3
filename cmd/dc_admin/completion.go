package main

import (
	"context"

	"github.com/distcache/distcache/cmd/internal/config"
)

func completionCommand() *command {
	return &command{
		name:        "completion",
		operands:    "bash|zsh",
		subcommands: config.Shells(),
		summary:     "print a shell completion script for all five programs",
		about: `Prints a script that enables tab completion of commands, flags and many flag values. To enable it in
the current shell:
  source <(dc_admin completion bash)
To install it permanently, run as root:
  dc_admin completion bash >/usr/share/bash-completion/completions/dc_admin
  dc_admin completion zsh >/usr/share/zsh/site-functions/_distcache
bash loads its file when you first complete dc_admin. For the other programs, create links to the
file under their names.`,
		ignores: connectionFlags("timeout", "json"),
		run: func(_ context.Context, c *call) error {
			if len(c.operands) != 1 {
				return config.Usagef(`"completion" takes the name of a shell, bash or zsh`)
			}
			return config.Completion(c.out, c.operands[0],
				[]string{"dc_admin", "dc_client", "dc_server", "dc_snoop", "dc_test"})
		},
	}
}

// completeOperand returns the commands or subcommands that may follow the operands before.
func completeOperand(before []string) []string {
	if len(before) == 0 || len(before) == 1 && before[0] == "help" {
		return commandNames()
	}
	if cmd, err := findCommand(before); err == nil && len(before) == 1 {
		return cmd.subcommands
	}
	return nil
}
