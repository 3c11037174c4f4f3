package main

import (
	"context"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
)

func joinCommand() *command {
	return &command{
		name:     "join",
		operands: "HOST:PORT[,…] [-discard]",
		summary:  "add this standalone node to a cluster",
		about: `Makes this node join the cluster whose members have the given -peer addresses. One reachable member
is enough. The node must have been started with -peer and without -cluster.

The node receives the cluster's sessions and records. If it has data of its own, it refuses to join.
Use -discard to delete that data and join anyway.

If the node is already in that cluster, the command succeeds and deletes nothing.`,
		flags:   joinFlags,
		timeout: changeTimeout,
		oneNode: true,
		run:     join,
	}
}

func joinFlags(set *config.Set, o *options) {
	set.Bool(&o.discard, "discard", "delete this node's sessions and records")
}

func join(ctx context.Context, c *call) error {
	var peers []string
	for _, operand := range c.operands {
		for _, word := range config.Words(operand) {
			peer, err := config.ParseHostPort(word, false)
			if err != nil {
				return config.Usagef(`"join" takes the peers' HOST:PORT: %w`, err)
			}
			peers = append(peers, peer)
		}
	}
	if len(peers) == 0 {
		return config.Usagef(`"join" takes the HOST:PORT of one or more peers of the cluster, such as 10.0.0.1:7001`)
	}
	if err := c.node.Join(ctx, peers, c.discard); err != nil {
		return err
	}
	return c.printSuccess("This node has joined the cluster of %s.", strings.Join(peers, ", "))
}
