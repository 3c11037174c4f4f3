package raftnode

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// proposeTimeout is how long Raft may take to accept an entry.
const proposeTimeout = 5 * time.Second

// Errors of a proposal.
var (
	// ErrNotProposed means that the entry is not in the log, and will not be.
	ErrNotProposed = errors.New("the entry was not taken")
	// ErrLost means that the entry may be committed, or not.
	ErrLost = errors.New("what became of the entry is not known")
)

// Propose hands a log entry to Raft, and returns when Raft has accepted or refused the entry. wait must be called once:
// it waits until the entry has been applied on this node, and returns the result of each operation. When this node
// leads no more, wait returns at once: Raft itself first stores the new term. Nobody may change data any more.
//
// The entries behind, a few at most, follow the entry in the log and are stored together with it. Nobody hears of them.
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

// awaitWhileLeader waits for a future as long as this node leads in a term.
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
