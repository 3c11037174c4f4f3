package raftstore

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/cluster"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// onClaimed is called when a member of another cluster keeps dialing the standalone node n as one of its own members.
// That means that n has lost its data directory. If n has never stored anything, it joins that cluster. Otherwise the
// store stops with ErrDiverged. The rules are in internal/cluster/emptied.go.
//
// If onClaimed cannot act now, it does nothing, because the other cluster will dial again.
func (s *Store) onClaimed(n *node, by *cluster.Claimant) {
	if !n.State.Unused() {
		s.stopAsStray(n, by)
		return
	}
	if s.beginMaintenance(taskJoin) != nil {
		return
	}
	defer s.endMaintenance()
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.timing.cluster.Change)
	defer cancel()
	if n.Halted() {
		return
	}
	n.member.NoteClaim(by)
	// The error needs no handling. If a write has arrived in the meantime, the node stops when its former cluster
	// next connects to it.
	_ = s.discardAndJoin(ctx, n, by.Through, (*node).checkUnused)
}

// stopAsStray stops the store, because n has accepted writes that its real cluster lacks. It records the reason in the
// data directory, so that the node refuses to start again.
func (s *Store) stopAsStray(n *node, by *cluster.Claimant) {
	d := &datadir.Divergence{Server: n.ID, Peers: by.Through, Reason: fmt.Sprintf("it started with an empty data "+
		"directory and has accepted writes as a cluster of its own, but the cluster of %s at %s has a member with its "+
		`name and address (if that cluster is obsolete, stop it and run "dc_admin recover" on this directory instead `+
		"of the command below)", by.Name, by.Through[0])}
	s.stopDiverged(n.Replica, d)
	s.end(d.Err(s.cfg.Dir))
}
