package main

import (
	"context"

	"github.com/distcache/distcache/cmd/internal/config"
)

func transferCommand() *command {
	return &command{
		name:     "transfer",
		operands: "[NAME]",
		summary:  "transfer leadership to another node",
		about: `Transfers leadership to the node NAME, or to the healthiest voter, and among equals to the most
up-to-date. A lagging node catches up first. Use this command before maintenance on the leader. A
dc_server that receives SIGTERM transfers leadership automatically.`,
		timeout: changeTimeout,
		run:     transfer,
	}
}

func transfer(ctx context.Context, c *call) error {
	if len(c.operands) > 1 {
		return config.Usagef(`"transfer" takes the name of at most one node, as "%s members" shows it`, program)
	}
	name := ""
	if len(c.operands) == 1 {
		name = c.operands[0]
	}
	c.warnIfLeaderless(ctx)
	before, err := c.node.Status(ctx)
	if err != nil {
		return err
	}
	if err := c.node.Transfer(ctx, name); err != nil {
		return err
	}
	leader := name
	if name == "" {
		leader = c.waitForNewLeader(ctx, before)
	} else {
		c.warnIfFar(ctx, name)
	}
	switch {
	case c.json:
		return c.printJSON(struct {
			OK     bool   `json:"ok"`
			Leader string `json:"leader,omitempty"` // empty if the new leader is not known yet
		}{true, leader})
	case name != "" && name == before.Leader:
		return c.printSuccess("%s is already the leader.", sanitize(name))
	case leader == "":
		return c.printSuccess("Transferred leadership.")
	}
	return c.printSuccess("Transferred leadership to %s.", sanitize(leader))
}

// warnIfFar warns if the new leader is so far from the other nodes that it will undo the transfer.
func (c *call) warnIfFar(ctx context.Context, leader string) {
	members, err := c.node.Members(ctx)
	if err != nil { // The transfer has succeeded all the same.
		return
	}
	for _, m := range members {
		if m.Name == leader && m.Far != "" {
			c.warnf("%s is far from the other nodes, and will probably give up leadership soon: %s.", leader, m.Far)
		}
	}
}
