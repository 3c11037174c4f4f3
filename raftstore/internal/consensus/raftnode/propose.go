package raftnode

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// proposeTimeout is how long Propose waits for Raft to accept an entry.
const proposeTimeout = 5 * time.Second

// These errors are returned by the wait function of Propose.
var (
	// ErrNotProposed means that the entry is not in the log and never will be, so it is safe to retry.
	ErrNotProposed = errors.New("the proposed entry was not added to the Raft log")
	// ErrLost means that it is unknown whether the entry will be committed.
	ErrLost = errors.New("it is unknown whether the proposed Raft log entry will be committed")
)

// Propose submits data as a log entry, and returns once Raft has accepted or refused it. The caller must not modify
// data afterwards.
//
// The caller must call wait exactly once. wait blocks until this node has applied the entry, and returns the result of
// each operation. If this node loses leadership, wait returns immediately, without waiting for Raft to persist the new
// term.
//
// padding holds at most a few extra entries that are appended after data and stored together with it. Their results are
// discarded.
func (n *Node) Propose(data []byte, padding ...[]byte) (wait func() ([]entry.Result, error)) {
	n.proposeMu.Lock()
	defer n.proposeMu.Unlock()
	term := n.Term()
	if !n.leadsIn(term) {
		return func() ([]entry.Result, error) { return nil, ErrNotProposed }
	}
	f := n.raft.Apply(data, proposeTimeout)
	for _, more := range padding {
		n.raft.Apply(more, proposeTimeout)
	}
	return func() ([]entry.Result, error) {
		switch err := n.awaitWhileLeader(f, term); {
		case err == nil:
			r, _ := f.Response().(applied)
			return r.results, r.err
		case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
			return nil, ErrNotProposed
		}
		return nil, ErrLost
	}
}

// awaitWhileLeader waits for f to complete. It returns ErrLost as soon as this node is no longer the leader in term.
func (n *Node) awaitWhileLeader(f raft.Future, term uint64) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	for {
		changed := n.LeaderChanged()
		if !n.leadsIn(term) {
			select {
			case err := <-done:
				return err
			default:
				return ErrLost
			}
		}
		select {
		case err := <-done:
			return err
		case <-changed:
		case <-n.ctx.Done():
			return ErrStopped
		}
	}
}
