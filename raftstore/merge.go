package raftstore

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// This file merges two clusters that were accidentally bootstrapped from the same Config.Cluster list. The nodes of the
// cluster that has never stored anything move to the other cluster. Package cluster decides when to merge.

// checkUnused returns an error if n's cluster has ever stored anything. The nodes of such a cluster never move to
// another cluster by themselves.
func (n *node) checkUnused() error {
	if !n.member.MayDissolve() {
		return refuse("cannot merge into the other cluster: this node's cluster has stored data")
	}
	return nil
}

// joinIfUnused makes this standalone node join the cluster at addresses. It fails if the node has ever stored anything.
func (s *Store) joinIfUnused(addresses []string) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.timing.cluster.Change)
	defer cancel()
	return s.join(ctx, addresses, addresses, (*node).checkUnused)
}

// leaveAndJoin makes this node leave its cluster, which has never stored any data, and join the cluster at addresses as
// a new server. It stores the addresses on disk first, so that the merge can be completed if the node crashes or the
// leader's response is lost.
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
	if err := n.checkUnused(); err != nil {
		return err
	}
	if err := s.dir.ChangeIfServer(n.ID, func(id *datadir.Identity) { id.Join = addresses }); err != nil {
		s.end(err)
		return err
	}
	if err := n.member.Leave(ctx); err != nil {
		return err
	}
	return s.joinAfterLeaving(n)
}

// rejoin finishes an interrupted move from one cluster to another (see leaveAndJoin). It is called when the node learns
// that it is no longer a member of the old cluster.
func (s *Store) rejoin(n *node) {
	if s.beginMaintenance(taskJoin) != nil {
		return // Another maintenance task is running. The node will notice its removal again later, and retry then.
	}
	defer s.endMaintenance()
	if !n.Halted() {
		_ = s.joinAfterLeaving(n) // A failure stops the store, so the error needs no handling.
	}
}

func (s *Store) joinAfterLeaving(n *node) error {
	addresses := s.dir.Identity().Join
	s.log.Info("the nodes in -cluster formed two clusters; this node left the unused one to join the other",
		"through", addresses)
	return s.reopen(n, addresses, func() error { return nil })
}
