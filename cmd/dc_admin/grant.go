package main

import (
	"context"

	"github.com/distcache/distcache/cmd/internal/config"
)

func grantCommand() *command {
	return &command{
		name:     "grant",
		operands: "NAME",
		summary:  "allow a new node to join the cluster once within the next hour",
		about: `In a cluster that uses TLS, a new node needs both a certificate and a grant to join. No grant is
needed for a node that has the name of an existing member, such as a replacement for a lost disk, or
for a node in the leader's -cluster list.

A grant is valid for one join. It expires after an hour, or when the member that received it stops.`,
		timeout: readTimeout,
		run:     grant,
	}
}

func grant(ctx context.Context, c *call) error {
	if len(c.operands) != 1 || c.operands[0] == "" {
		return config.Usagef(`"grant" takes the name of the node that may join`)
	}
	if err := c.node.Grant(ctx, c.operands[0]); err != nil {
		return err
	}
	return c.printSuccess("%s may join once within the next hour.", sanitize(c.operands[0]))
}
