package main

import (
	"context"

	"github.com/distcache/distcache/raftstore/offline"
)

func rejoinCommand() *command {
	return &command{
		name:     "rejoin",
		operands: "-data DIR",
		summary:  "reset a node whose data has diverged, so that it can join again",
		about: `A node whose data differs from the majority's stops and refuses to start. Run this command on that
node's machine. It moves the node's files into DIR/diverged-ID and deletes nothing. Then start
dc_server with its usual settings: the node joins its cluster and receives the cluster's data.

The moved files contain session data. Delete them when you no longer need them. If the command is
interrupted, run it again. It refuses the directory of a node that has not diverged.`,
		flags:   dataDirFlags,
		ignores: connectionFlags("timeout"),
		run:     rejoin,
	}
}

func rejoin(_ context.Context, c *call) error {
	if err := c.checkNoOperands("rejoin"); err != nil {
		return err
	}
	kept, err := offline.Rejoin(c.data)
	if err != nil {
		return explainOfflineError(err, c.data)
	}
	if c.json {
		return c.printJSON(map[string]any{"ok": true, "kept": kept})
	}
	return c.printSuccess("The node's files are now in %s; delete them when you no longer need them.\n"+
		"Start dc_server again: the node joins its cluster and receives the cluster's data.", kept)
}
