package main

import (
	"context"
	"fmt"
)

func leaveCommand() *command {
	return &command{
		name:     "leave",
		operands: "[-yes]",
		summary:  "take this node out of its cluster and stop it",
		about: `Makes the node that dc_admin is connected to leave its cluster: it hands over leadership if it is the
leader, is removed from the cluster, and stops. For a node that does not run any more, use "remove"
on another node.

On a terminal it asks first, unless -yes is given.`,
		flags:   []string{"yes"},
		timeout: changeTimeout,
		oneNode: true,
		run:     leave,
	}
}

func leave(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("leave"); err != nil {
		return err
	}
	if c.promptInput != nil {
		s, err := c.node.Status(ctx)
		if err != nil {
			return err
		}
		err = c.confirm(fmt.Sprintf("This takes %s, which is %s, out of its cluster and stops it.", sanitize(s.Node),
			formatState(s)))
		if err != nil {
			return err
		}
	}
	c.warnIfLeaderless(ctx)
	if err := c.node.Leave(ctx); err != nil {
		return err
	}
	return c.printSuccess("This node has left its cluster, and is stopping.")
}
