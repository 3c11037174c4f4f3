package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/distcache/distcache/internal/app/config"
)

// person is the terminal on which somebody can be asked; nil if there is none.
func terminalInput(notes io.Writer) io.Reader {
	if terminalOf(notes) == nil || terminalOf(os.Stdin) == nil {
		return nil
	}
	return os.Stdin
}

// confirm asks on the terminal whether to do what the text says, unless -yes was given. Without a terminal it asks
// nobody.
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
