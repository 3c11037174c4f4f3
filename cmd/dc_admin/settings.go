package main

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
)

func settingsCommand() *command {
	return &command{
		name:    "settings",
		summary: "show the settings with which a node or proxy is running",
		about: `Shows each setting that one node or proxy was given, and its source: the command line, an environment
variable, or a line of the configuration file. All other settings have their defaults.

These are the values in use, even if the file has changed since. Shell commands are not shown,
because they may contain credentials.`,
		timeout: readTimeout,
		oneNode: true,
		run:     settings,
	}
}

func settings(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("settings"); err != nil {
		return err
	}
	all, err := c.node.Settings(ctx)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(all)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "SETTING\tSOURCE\tVALUE")
	for _, s := range all.Settings {
		fmt.Fprintf(tw, "%s\t%s\t%s\n", sanitize(s.Name), sanitize(s.Source), orDash(strings.Join(s.Values, ",")))
	}
	return tw.Flush()
}
