package raftstore

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// The steps by which a node of an empty cluster moves to another cluster of its list: see cluster/split.go.

// joinIfEmpty makes a node that stands alone join through the addresses, unless it has data.
func (s *Store) joinIfEmpty(addresses []string) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.timing.cluster.Change)
	defer cancel()
	return s.Join(ctx, addresses, false)
}

// leaveAndJoin makes a member leave its cluster, and join through the addresses as a new server. It records the
// addresses first, so that rejoin can finish if the node crashes or the leader's response is lost.
func (s *Store) leaveAndJoin(n *node, addresses []string) error {
	if err := s.beginMaintenance(taskJoin); err != nil {
		return err
	}
	defer s.endMaintenance()
	ctx, cancel := context.WithTimeout(n.Context, s.cfg.timing.cluster.Change)
	defer cancel()
	at, err := n.LeaderReadIndex(ctx)
	if err == nil {
		err = n.waitForIndex(ctx, at.Index)
	}
	if err != nil {
		return err
	}
	if n.State.Live(0) {
		return refuse("this node has %s", n.describeContents())
	}
	if err := s.dir.ChangeOf(n.ID, func(id *datadir.Identity) { id.Join = addresses }); err != nil {
		s.end(err)
		return err
	}
	if err := n.member.Leave(ctx); err != nil {
		return err
	}
	return s.joinAfterLeaving(n)
}

// rejoin finishes leaveAndJoin for a node that finds that it is no member any more.
func (s *Store) rejoin(n *node) {
	if s.beginMaintenance(taskJoin) != nil {
		return // the node finds it out again
	}
	defer s.endMaintenance()
	if !n.Halted() {
		_ = s.joinAfterLeaving(n) // which ends the store if it fails
	}
}

func (s *Store) joinAfterLeaving(n *node) error {
	addresses := s.dir.Identity().Join
	s.log.Info("left an empty cluster to join the other cluster of the -cluster list", "through", addresses)
	return s.reopen(n, addresses, func() error { return nil })
}
