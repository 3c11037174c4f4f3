package main

import (
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/raftstore"
)

// These constants set how long and how often dc_admin polls a node while it waits for a new leader.
const (
	newLeaderTimeout      = 2 * time.Second
	newLeaderPollInterval = 20 * time.Millisecond
)

// printNoLeader prints why the cluster has no leader, or nothing if it has a leader. Commands call it before they print
// anything else.
func (c *call) printNoLeader(s raftstore.Status, members []raftstore.Member) {
	if why := admin.WhyNoLeader(s, members); why != "" {
		fmt.Fprintf(c.out, "no leader: %s\n\n", sanitize(why))
	}
}

// warnIfLeaderless tells the operator that a membership change will have to wait, if the cluster has no leader. It does
// not block; the node itself times out the change after a few seconds.
func (c *call) warnIfLeaderless(ctx context.Context) {
	s, err := c.node.Status(ctx)
	if err != nil || s.Role != raftstore.RoleCandidate {
		return // Ignore a failed status request here. The membership change that follows reports any error.
	}
	if members, err := c.node.Members(ctx); err == nil {
		fmt.Fprintf(c.stderr, "%s: waiting for the cluster to have a leader: %s\n", program,
			sanitize(admin.Votes(members)))
	}
}

// waitForNewLeader polls the node until its leader or its Raft term differs from the status before. It returns the new
// leader's name, or "" if no new leader appears within newLeaderTimeout.
func (c *call) waitForNewLeader(ctx context.Context, before raftstore.Status) string {
	ctx, cancel := context.WithTimeout(ctx, newLeaderTimeout)
	defer cancel()
	t := time.NewTicker(newLeaderPollInterval)
	defer t.Stop()
	for {
		s, err := c.node.Status(ctx)
		if err == nil && s.Leader != "" && (s.Leader != before.Leader || s.Term > before.Term) {
			return s.Leader
		}
		select {
		case <-ctx.Done():
			return ""
		case <-t.C:
		}
	}
}
