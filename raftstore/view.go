package raftstore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
)

// This file implements the reads that cannot be forwarded to the leader, such as scans and backups. The node catches up
// with the leader and reads its own state. The invariants are in read.go.

// upToDateNode waits until this node has applied every write that was acknowledged before the call. It returns the node
// and the log time in milliseconds. The error is ErrNoLeader on a timeout, context.Canceled if ctx was canceled, or the
// reason why the store has stopped.
//
// The node may be ahead of the leader. To return stored data to a caller, use inspect instead.
func (s *Store) upToDateNode(ctx context.Context) (n *node, now uint64, err error) {
	n, at, err := s.catchUp(ctx)
	if err == wire.Disconnected {
		err = s.leaderWaitError(ctx)
	}
	return n, at.Time, err
}

// leaderWaitError returns the error for a failed wait for the leader: context.Canceled if ctx was canceled, the store's
// error if the store has stopped, and otherwise ErrNoLeader.
func (s *Store) leaderWaitError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return cmp.Or(s.Err(), ErrNoLeader)
}

// catchUp waits until this node has applied all writes that were acknowledged before the call. It returns the node, and
// the leader's read index (the log position that it waited for).
func (s *Store) catchUp(ctx context.Context) (n *node, at replica.ReadIndex, err error) {
	err = s.retry(ctx, func(present *node) (err error) {
		n = present
		if at, err = n.readIndex(ctx); err != nil {
			return err
		}
		return n.waitForIndex(ctx, at.Index)
	})
	return n, at, err
}

// readIndex returns the log index that a node must have applied before it serves a linearizable read. The leader
// determines this index, so a follower asks the leader for it.
func (n *node) readIndex(ctx context.Context) (replica.ReadIndex, error) {
	if n.Leads() {
		return n.ReadIndex(ctx)
	}
	return n.LeaderReadIndex(ctx)
}

// readsLocally reports whether n may answer any read from its own state, without asking the leader.
func (s *Store) readsLocally(n *node) bool { return s.cfg.Reads == ReadLocal && !n.isCatchingUp() }

// view runs the callback "read" once on this node's state, and passes it the current time of the Raft log in
// milliseconds. It is for reads that cannot be forwarded to the leader, such as scans. The read is linearizable unless
// Config.Reads is ReadLocal. view returns the callback's error, or wire.Disconnected.
func (s *Store) view(ctx context.Context, read func(n *node, now uint64) error) error {
	if err := s.guard.CheckServer(ctx); err != nil {
		return err
	}
	if n := s.node.Load(); s.readsLocally(n) {
		return read(n, n.Clock.Read())
	}
	return s.viewLinearizable(ctx, read)
}

// inspect is like view, but for an operator's reads. It is always linearizable, and fails like upToDateNode.
func (s *Store) inspect(ctx context.Context, read func(n *node, now uint64) error) error {
	err := s.viewLinearizable(ctx, read)
	if err == wire.Disconnected {
		return s.leaderWaitError(ctx)
	}
	return err
}

// viewLinearizable is like view, but ignores Config.Reads and the access rules.
func (s *Store) viewLinearizable(ctx context.Context, read func(n *node, now uint64) error) error {
	n, at, err := s.catchUp(ctx)
	if err != nil {
		return wire.Disconnected
	}
	readErr := read(n, at.Time)
	if readErr != nil && readErr != wire.NotOK { // A missing item is a result, and must wait like any other.
		return readErr
	}
	seen, _ := n.State.Applied()
	if seen == at.Index || n.Leads() || mutant.ReadAheadOfLeader {
		return readErr
	}
	// A follower can apply a log entry before the leader does. Delay the result until the leader has applied every
	// entry that this read may have seen. Otherwise a later read at the leader could return older data.
	err = s.retry(ctx, func(present *node) error {
		if present != n { // this node has joined another cluster, so the result is invalid
			return wire.Disconnected
		}
		at, err := n.readIndex(ctx)
		if err == nil && at.Index < seen {
			return errRetry
		}
		return err
	})
	if err != nil {
		return wire.Disconnected
	}
	return readErr
}

// waitForIndex waits until this node has applied the log entry at index.
func (n *node) waitForIndex(ctx context.Context, index uint64) error {
	t := time.NewTicker(time.Millisecond)
	defer t.Stop()
	for {
		if applied, _ := n.State.Applied(); applied >= index {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.Context.Done():
			return errRetry
		case <-t.C:
		}
	}
}
