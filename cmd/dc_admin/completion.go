package main

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/app/config"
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
		run: func(_ context.Context, c *call) error {
			if len(c.operands) != 1 {
				return config.Usagef(`"completion" takes the name of a shell, bash or zsh`)
			}
			return config.Completion(c.out, c.operands[0],
				[]string{"dc_admin", "dc_client", "dc_server", "dc_snoop", "dc_test"})
		},
	}
}

// completionOffer returns dc_admin's shell completion rules. They suggest commands and subcommands, and hide the flags
// that a command does not accept.
func completionOffer() config.Completer {
	return config.Completer{
		Operands: func(before []string) (words []string) {
			if len(before) == 0 || len(before) == 1 && before[0] == "help" {
				for _, cmd := range commands() {
					words = append(words, cmd.name)
				}
				return words
			}
			if cmd, err := findCommand(before); err == nil && len(before) == 1 {
				return cmd.subcommands
			}
			return nil
		},
		Refuses: func(operands []string, flag string) bool {
			cmd, err := findCommand(operands)
			by := commandsByFlag()[flag]
			return err == nil && len(by) > 0 && !slices.Contains(by, cmd.name)
		},
	}
}
