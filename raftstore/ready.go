package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire/store"
)

// When a node is ready
//
// A node is ready when it has applied what its leader had applied when it was asked, which is all that had been
// acknowledged by then. The node's own commit index says nothing of that: the node may be about to hear of thousands of
// entries, or may refuse them. A ready node also knows the cluster's level: see level.go.
//
// CheckReady asks the leader. The node does so by itself as well, once a second, and all the time while it is not
// ready. Everything that tells whether a node is ready, or how far it is behind, goes by what came of that: its
// standing.

// A standing is what a node knows of how far it must have come.
type catchUpStatus struct {
	leaderIndex uint64 // what the leader had applied when it was asked last
	catchingUp  bool   // the node has not caught up with a leader since it started, or is behind
	err         error  // why the node was not ready then; an *unready
}

// An unready is why a node is not ready.
type notReadyError struct {
	kind   error // matches store.ErrDown or store.ErrBehind
	reason string
}

func (e *notReadyError) Error() string { return e.reason }
func (e *notReadyError) Unwrap() error { return e.kind }

// stand changes what is known of how this node stands to its leader.
func (n *node) updateCatchUp(change func(*catchUpStatus)) {
	for {
		old := n.catchUp.Load()
		at := *old
		if change(&at); n.catchUp.CompareAndSwap(old, &at) {
			return
		}
	}
}

// lacks tells whether this node does not have, as far as is known, what its leader has.
func (n *node) isCatchingUp() bool { return n.catchUp.Load().catchingUp && !n.Leads() }

// lag is how many log entries this node is behind the leader, as far as is known.
func (n *node) lag() uint64 {
	applied, _ := n.State.Applied()
	return max(n.catchUp.Load().leaderIndex, applied) - applied
}

// unready is why this node was not ready when it last asked, nil if it was. A leader lacks nothing, whatever it lacked
// before.
func (n *node) notReadyReason() error {
	if err := n.catchUp.Load().err; err != nil && !(errors.Is(err, store.ErrBehind) && n.Leads()) {
		return err
	}
	if n.isCatchingUp() {
		return &notReadyError{store.ErrBehind, n.catchUpMessage()}
	}
	if !n.knowsLevel() {
		return errLevelUnknown
	}
	return n.splitBrainError()
}

// split returns why the node is not ready if the nodes of its list are in two clusters, and otherwise nil.
func (n *node) splitBrainError() error {
	if why := n.member.Split(); why != "" {
		return &notReadyError{errSplit, why}
	}
	return nil
}

var errSplit = fmt.Errorf("%w: two clusters", store.ErrDown)

// errLevelUnknown is why a node that has caught up is not ready yet.
var errLevelUnknown = &notReadyError{store.ErrBehind, "waiting for the leader to set the cluster's level"}

// knowsLevel reports whether a node that has caught up knows the level at which the cluster is going to serve.
func (n *node) knowsLevel() bool { return n.member.LevelSettled() || mutant.OwnLevel }

func (n *node) catchUpMessage() string {
	if n.catchUp.Load().leaderIndex == 0 {
		return "catching up: no leader has said yet what there is"
	}
	return fmt.Sprintf("catching up: %d log entries to go", n.lag())
}

// Ready implements [store.Readier]: it says what came of the last time that this node asked its leader; see CheckReady.
// While a leader is elected, the node is ready for about as long as requests wait for the next one.
func (s *Store) Ready() error {
	if err := s.Err(); err != nil {
		return &notReadyError{store.ErrDown, err.Error()}
	}
	return s.node.Load().notReadyReason()
}

// CheckReady returns nil if this node can answer its clients: it leads, or it has what the leader had when that was
// asked, and it knows the cluster's level. It waits for a leader, for missing log entries and for the level until ctx
// is done. Then, or at once if waiting can't help, it returns why the node is not ready: an error as Ready has it.
func (s *Store) CheckReady(ctx context.Context) error {
	n, at := s.node.Load(), replica.ReadIndex{}
	err := s.retry(ctx, func(now *node) (err error) {
		n = now
		switch {
		case n.Leads():
			at, err = n.ReadIndex(ctx)
		case n.HasJoined():
			at, err = n.LeaderReadIndex(ctx)
		default:
			err = ErrNoLeader
		}
		return err
	})
	if err != nil {
		return s.leaderlessError()
	}
	n.updateCatchUp(func(s *catchUpStatus) { s.leaderIndex = at.Index })
	if n.waitForIndex(ctx, at.Index) != nil {
		return &notReadyError{store.ErrBehind, n.catchUpMessage()}
	}
	n.updateCatchUp(func(s *catchUpStatus) { s.catchingUp, s.err = false, nil })
	for !n.knowsLevel() {
		if !wait.For(ctx, levelPoll) || n.Context.Err() != nil {
			return errLevelUnknown
		}
	}
	return n.splitBrainError()
}

// levelPoll is how often CheckReady checks whether the cluster's level is known.
const levelPoll = 5 * time.Millisecond

// leaderless says why no leader answers this node.
func (s *Store) leaderlessError() error {
	st := s.Status()
	e := &notReadyError{kind: store.ErrDown}
	switch {
	case st.Role == RoleJoining:
		e.kind, e.reason = store.ErrBehind, "joining"
		if st.Reason != "" {
			e.reason += ": " + st.Reason
		}
	case st.Role == RoleRemoved, st.Role == RoleStopped:
		e.reason = string(st.Role) + ": " + st.Reason
	case st.Role == RoleLeader:
		e.reason = "no majority of the voters answers this node, which leads"
	case st.Leader != "":
		e.reason = "the leader, " + st.Leader + ", does not answer this node"
	case st.Reason != "":
		e.reason = "no leader: " + st.Reason
	default:
		e.reason = "no leader"
	}
	return e
}

// watchReadiness finds out again and again how a node stands to its leader. An election ends before the node gives up.
func (s *Store) watchReadiness(n *node) {
	lost := false
	for again := true; again; {
		ctx, cancel := context.WithTimeout(n.Context, 2*s.cfg.timing.replica.QuorumCheck)
		before := n.notReadyReason()
		err := s.CheckReady(ctx)
		cancel()
		next := s.cfg.timing.replica.Clock
		if err != nil && err != errLevelUnknown && !errors.Is(err, errSplit) { // unready checks these itself
			next /= 10
			n.updateCatchUp(func(s *catchUpStatus) { s.err, s.catchingUp = err, s.catchingUp || errors.Is(err, store.ErrBehind) })
		}
		switch {
		case err != nil && before == nil && n.Context.Err() == nil:
			s.log.Warn("this node is not ready any more", "reason", err)
			lost = true
		case err == nil && lost:
			s.log.Info("this node is ready again")
			lost = false
		}
		again = wait.For(n.Context, next)
	}
}
