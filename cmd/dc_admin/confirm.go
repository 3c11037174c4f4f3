package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/distcache/distcache/internal/app/config"
)

// terminalInput returns standard input if both it and stderr, where prompts are printed, are terminals. Otherwise it
// returns nil, because there is no user to ask for confirmation.
func terminalInput(stderr io.Writer) io.Reader {
	if terminalOf(stderr) == nil || terminalOf(os.Stdin) == nil {
		return nil
	}
	return os.Stdin
}

// confirm prints text as a yes/no prompt and returns an error unless the user agrees. It returns nil without prompting
// if -yes was given or there is no terminal.
func (c *call) confirm(text string) error {
	if c.yes || c.promptInput == nil {
		return nil
	}
	defer c.activity.pause()()
	fmt.Fprintf(c.stderr, "%s Continue? [y/N] ", text)
	answer, err := bufio.NewReader(c.promptInput).ReadString('\n')
	if err != nil {
		fmt.Fprintln(c.stderr)
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	}
	return config.Hint(fmt.Errorf("nothing was changed"), "Use -yes to skip the confirmation.")
}
