package main

import (
	"context"
	"fmt"
	"runtime"

	"github.com/distcache/distcache/cmd/internal/config"
)

func versionCommand() *command {
	return &command{
		name:    "version",
		summary: "print the version of dc_admin",
		about: `Prints the version of this program, as -version does. It does not contact a node. "dc_admin members"
shows the versions of the nodes.`,
		ignores: connectionFlags("timeout"),
		run:     version,
	}
}

func version(_ context.Context, c *call) error {
	if err := c.checkNoOperands("version"); err != nil {
		return err
	}
	if c.json {
		return c.printJSON(map[string]string{"version": config.Release(), "go": runtime.Version(), "os": runtime.GOOS,
			"arch": runtime.GOARCH})
	}
	_, err := fmt.Fprintln(c.out, program, config.Version())
	return err
}
