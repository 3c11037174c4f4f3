package raftstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Join has this node, which stands alone, join the cluster that the nodes at the peer addresses belong to. It gives up
// its own state: a node that has sessions refuses, unless discard is true. It returns when the node is a member, or
// with ctx's error when that takes too long; the node goes on trying then.
//
// A node that others have joined, or are about to, refuses; and while one joins, nobody can join it.
func (s *Store) Join(ctx context.Context, addresses []string, discard bool) error {
	if err := s.beginMaintenance(taskJoin); err != nil {
		return err
	}
	defer s.endMaintenance()
	if s.mux == nil {
		return fmt.Errorf("%w: %w", ErrRefused, ErrNoPeerPort)
	}
	ctx, cancel := s.storeContext(ctx)
	defer cancel()
	n := s.node.Load()
	if err := n.member.MayJoin(ctx, addresses); err != nil {
		return err
	}
	if err := s.waitApplied(ctx, n); err != nil {
		return err
	}
	veto := func() error {
		if !discard && n.State.Live(0) {
			return fmt.Errorf("%w: this node has %s: %w", ErrRefused, n.describeContents(), ErrOwnSessions)
		}
		return cmp.Or(n.member.CheckStandalone(), ctx.Err())
	}
	if err := veto(); err != nil { // before clients have to wait
		return err
	}
	drain(ctx, n)
	err := s.reopen(n, addresses, func() error {
		err := veto() // a session or a member may have come
		if err == nil {
			s.log.Info("giving up this node's own state to join a cluster", "through", addresses)
		}
		return err
	})
	if err != nil {
		return err
	}
	for range wait.Ticks(ctx, retryPause) {
		if s.dir.Identity().Phase == datadir.PhaseMember && s.node.Load().HasJoined() {
			return nil
		}
	}
	return cmp.Or(s.Err(), fmt.Errorf("not a member yet, still trying: %w (%s)", ctx.Err(), s.Status().Reason))
}

// during returns a context that ends with the store as well.
func (s *Store) storeContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// settle waits until everything that was accepted before has been applied, so that no acknowledged session is
// overlooked. A node that has just started leads nothing yet, not even itself.
func (s *Store) waitApplied(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.timing.cluster.DryRun)
	defer cancel()
	for again := true; again; {
		leaderChanged := n.Raft.LeaderChanged()
		done := make(chan error, 1)
		n.Batcher.Propose(func(_ []entry.Result, err error) { done <- err })
		select {
		case err := <-done:
			if err == nil {
				return nil
			}
		case <-ctx.Done():
		}
		again = wait.Poll(ctx, leaderChanged)
	}
	return cmp.Or(s.Err(), ErrNoLeader)
}

// drain has a node answer what is under way, and take nothing more: all else waits for the next node.
func drain(ctx context.Context, n *node) {
	drained := make(chan struct{})
	go func() {
		n.RejectPending()
		close(drained)
	}()
	select {
	case <-drained:
	case <-ctx.Done(): // the disk may hang
	}
}

// reopen stops a node and opens it again: as another server, which joins through these addresses, or as the server that
// it was, if keep returns why. When keep is called, nothing can change any more. A failure ends the store: the next
// start may find that all is to be discarded.
func (s *Store) reopen(n *node, join []string, veto func() error) error {
	n.Halt()
	if err := cmp.Or(n.Raft.Stopped(), s.Err()); err != nil {
		s.end(err)
		return err
	}
	why := veto()
	err := s.restart(n, func() error {
		if why != nil {
			return nil
		}
		return s.newIncarnation(join)
	})
	if err != nil {
		s.end(err)
		return err
	}
	return why
}

// withdraw makes this node another server, which founds its cluster, or joins it, anew: see cluster.Options.
func (s *Store) withdraw(harmless func() bool) bool {
	if s.beginMaintenance(taskJoin) != nil {
		return false
	}
	defer s.endMaintenance()
	_ = s.reopen(s.node.Load(), nil, func() error { // which ends the store if it fails
		done := harmless()
		s.log.Info("withdrawing from the founding of a cluster that did not begin", "founder", s.dir.Identity().Founder,
			"done", done)
		if !done {
			return errRetry
		}
		return nil
	})
	return true
}

// Leave has this node leave its cluster: leadership is handed over, the node removed, and the Store ends with ErrLeft.
// leaving, if not nil, is called before that, while requests are still answered: clients can be sent elsewhere.
func (s *Store) Leave(ctx context.Context, leaving func()) error {
	if err := s.beginMaintenance(taskLeave); err != nil {
		return err
	}
	defer s.endMaintenance()
	m := s.node.Load().member
	if err := m.MayLeave(); err != nil {
		return err
	}
	if leaving != nil {
		leaving()
	}
	if err := m.Leave(ctx); err != nil {
		return err
	}
	if err := s.dir.Change(func(id *datadir.Identity) { id.Phase = datadir.PhaseLeft }); err != nil {
		return err
	}
	s.end(datadir.Departed(ErrLeft, s.cfg.Dir))
	return nil
}

// removed ends this node, which its cluster has removed, unless it is leaving, and says itself that it has left.
func (s *Store) onRemoved(reason string) {
	if id, n := s.dir.Identity(), s.node.Load(); id.Phase == datadir.PhaseMember && len(id.Join) > 0 {
		s.wg.Go(func() { s.rejoin(n) }) // it has left to merge; the caller belongs to the node that rejoin closes
		return
	}
	if !s.maintenanceMu.TryLock() {
		return
	}
	defer s.maintenanceMu.Unlock()
	if s.dir.Identity().Phase == datadir.PhaseLeft {
		return
	}
	if err := s.dir.Change(func(id *datadir.Identity) { id.Phase = datadir.PhaseRemoved }); err != nil {
		s.log.Error("could not note that this node was removed", "error", err)
	}
	why := error(ErrRemoved)
	if reason != "" {
		why = fmt.Errorf("%w: %s", ErrRemoved, reason)
	}
	s.end(datadir.Departed(why, s.cfg.Dir))
}
