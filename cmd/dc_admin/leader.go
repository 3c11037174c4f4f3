package main

import (
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/raftstore"
)

// How long, and how often, a node is asked who the new leader is.
const (
	newLeaderTimeout      = 2 * time.Second
	newLeaderPollInterval = 20 * time.Millisecond
)

// printNoLeader prints why the cluster has no leader, if it has none. It is called before all other output.
func (c *call) printNoLeader(s raftstore.Status, members []raftstore.Member) {
	if why := admin.WhyNoLeader(s, members); why != "" {
		fmt.Fprintf(c.out, "no leader: %s\n\n", sanitize(why))
	}
}

// warnIfLeaderless tells the operator why a change is going to wait, if the cluster has no leader. The node itself gives
// the change up after some seconds.
func (c *call) warnIfLeaderless(ctx context.Context) {
	s, err := c.node.Status(ctx)
	if err != nil || s.Role != raftstore.RoleCandidate {
		return // the change will report the error
	}
	if members, err := c.node.Members(ctx); err == nil {
		fmt.Fprintf(c.stderr, "%s: waiting for the cluster to have a leader: %s\n", program, sanitize(admin.Votes(members)))
	}
}

// newLeader waits until the node knows a leader other than before, and returns its name. It returns "" if that takes
// too long.
func (c *call) waitForNewLeader(ctx context.Context, before string) string {
	ctx, cancel := context.WithTimeout(ctx, newLeaderTimeout)
	defer cancel()
	t := time.NewTicker(newLeaderPollInterval)
	defer t.Stop()
	for {
		if s, err := c.node.Status(ctx); err == nil && s.Leader != "" && s.Leader != before {
			return s.Leader
		}
		select {
		case <-ctx.Done():
			return ""
		case <-t.C:
		}
	}
}
