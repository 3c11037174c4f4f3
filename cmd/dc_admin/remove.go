package main

import (
	"context"

	"github.com/distcache/distcache/cmd/internal/config"
)

func removeCommand() *command {
	return &command{
		name:     "remove",
		operands: "NAME [-force]",
		summary:  "remove a dead node from the cluster",
		about: `Removes the node NAME, as shown by "members", from the cluster. Run it on any other node. A removed
node no longer counts toward the quorum, and does not serve if it comes back. It can join again with
an empty data directory.

The command refuses to remove a running node: run "leave" on that node instead. To remove it anyway,
run "remove -force" on the leader.`,
		flags:   removeFlags,
		timeout: changeTimeout,
		run:     remove,
	}
}

func removeFlags(set *config.Set, o *options) {
	set.Bool(&o.force, "force", "remove the node even if it is running")
}

func remove(ctx context.Context, c *call) error {
	if len(c.operands) != 1 || c.operands[0] == "" {
		return config.Usagef(`"remove" takes the name of one node, as "%s members" shows it`, program)
	}
	c.warnIfLeaderless(ctx)
	if err := c.node.RemoveNode(ctx, c.operands[0], c.force); err != nil {
		return err
	}
	return c.printSuccess("%s is no longer in the cluster.", sanitize(c.operands[0]))
}
