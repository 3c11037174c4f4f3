package raftnode

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
)

// This file detects that a leader's process has died, for rule 1 in election.go.

// refused reports whether a connection to p is refused, which indicates that p's process has died.
func (n *Node) refused(p peernet.Peer) bool {
	if n.opts.Connect == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.opts.Timing.LeaderProbe)
	defer cancel()
	_, err := n.opts.Connect(ctx, p)
	return errors.Is(err, syscall.ECONNREFUSED)
}

// watchLeader keeps a connection to the leader open, and marks the leader as gone when its process dies.
//
// When the leader changes, watchLeader drops the connection to the former leader. That process may be frozen, and
// dropping the connection lets pending requests be retried on the new leader.
func (n *Node) watchLeader() {
	ctx := n.ctx
	var last peernet.Peer
	for ctx.Err() == nil {
		changed := n.LeaderChanged()
		// Watch the leader even if it is not in this node's configuration, because a new node has no configuration yet.
		leader, _ := n.leader()
		if leader != last && last.ID != "" && n.opts.Drop != nil {
			n.opts.Drop(last)
		}
		last = leader
		if leader.Address == "" {
			sleep(ctx, changed, 0)
			continue
		}
		ended, err := n.connectUnless(changed, leader)
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			n.health.markGone(leader.ID)
			sleep(ctx, changed, n.opts.Timing.Redial)
		// Redial soon after any other error. A dying process may reset its last connection instead of refusing it.
		case err != nil:
			sleep(ctx, changed, n.opts.Timing.Redial)
		default:
			connected := time.Now()
			select {
			case <-ended:
				// Pause before redialing, so that a peer that closes every connection immediately does not cause a busy
				// loop.
				if pause := n.opts.Timing.Redial - time.Since(connected); pause > 0 {
					sleep(ctx, changed, pause)
				}
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// connectUnless calls Options.Connect, and gives up when changed is closed. A dial to a dead machine takes longer than
// an election.
func (n *Node) connectUnless(changed <-chan struct{}, p peernet.Peer) (ended <-chan struct{}, err error) {
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	go func() {
		sleep(ctx, changed, 0)
		cancel()
	}()
	return n.opts.Connect(ctx, p)
}
