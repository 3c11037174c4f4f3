package main

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/internal/app/config"
)

func leaveCommand() *command {
	return &command{
		name:     "leave",
		operands: "[-yes]",
		summary:  "remove this node from its cluster and stop it",
		about: `Removes the node that dc_admin is connected to from its cluster, and stops the node. A leader
transfers leadership first. To remove a node that is no longer running, run "remove" on another
node.

On a terminal the command asks for confirmation, unless -yes is given.`,
		flags:   leaveFlags,
		timeout: changeTimeout,
		oneNode: true,
		run:     leave,
	}
}

func leaveFlags(set *config.Set, o *options) {
	set.Bool(&o.yes, "yes", "leave without asking for confirmation")
}

func leave(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("leave"); err != nil {
		return err
	}
	if c.promptInput == nil {
		return c.leaveCluster(ctx)
	}
	s, err := c.node.Status(ctx)
	if err != nil {
		return err
	}
	question := fmt.Sprintf("This removes %s (%s) from its cluster and stops it.", sanitize(s.Node), formatState(s))
	return c.confirm(ctx, question, c.leaveCluster)
}

// leaveCluster removes the connected node from its cluster.
func (c *call) leaveCluster(ctx context.Context) error {
	c.warnIfLeaderless(ctx)
	if err := c.node.Leave(ctx); err != nil {
		return err
	}
	return c.printSuccess("This node has left its cluster, and is stopping.")
}
