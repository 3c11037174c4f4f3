package raftstore

import (
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/cluster"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
)

// start opens a replica on the data directory, makes it the current node, and starts bootstrapping or joining its
// cluster.
func (s *Store) start() error {
	id := s.dir.Identity()
	var layer *peernet.Layer
	if s.mux != nil {
		layer = s.mux.HeldLayer(peernet.Peer{ID: id.ID(), Address: s.cfg.Advertise})
	}
	ask := replica.PeerCalls{
		Term:                 s.peers.Term,
		Index:                s.peers.ReadIndex,
		Clock:                s.healthPeers.Clock,
		Hint:                 s.hintPeers.Hint,
		Connect:              s.peers.Connected,
		Drop:                 s.peers.Drop,
		CheckSnapshotSupport: s.checkSnapshotSupport,
		OnLogRollback:        s.onLogRollback,
		EpochEnds:            s.sealing.EpochEnds,
		OnSnapshotReceived:   s.sealing.Received,
	}
	fail := func(err error) { s.end(s.cfg.withAdvice(err)) }
	r, err := replica.Open(s.ctx, s.cfg.replicaSettings(), id, layer, ask, fail)
	if err != nil {
		if layer != nil { // Close the Raft listener, because nothing will accept its connections and peers would hang.
			layer.Close()
		}
		return s.cfg.withAdvice(err)
	}
	n := &node{Replica: r, member: cluster.New(s.clusterOptions(r)), pace: cluster.NewPaceWatch(r)}
	n.catchUp.Store(&catchUpStatus{catchingUp: true})
	s.guard.Forget() // The node may have switched clusters.
	s.node.Store(n)
	if s.mux == nil && len(n.Raft.Members()) > 1 {
		return &ConfigError{Setting: "Peer", Problem: fmt.Sprintf("this node is a member of a cluster, with %s: it "+
			"needs a peer address (HOST:PORT) so that they can reach it", n.member.Names())}
	}
	another, err := n.member.Start(append(s.watchTopology(n), s.sealing.Run(r), n.pace)...)
	if another {
		return s.restart(n, func() error { return s.newIncarnation(id.Join) })
	}
	if err != nil {
		return err
	}
	// An earlier check could find a new standalone node without a cluster, and cache that after its election.
	n.Go(func() { s.watchReadiness(n) })
	return nil
}

// clusterOptions returns the options of the cluster.Member that manages the membership of r.
func (s *Store) clusterOptions(r *replica.Replica) cluster.Options {
	o := cluster.Options{
		Replica: r,
		Dir:     s.dir,
		Peers:   s.peers,
		Others:  s.others,
		Keys:    s.sealing,
		Logger:  s.log,
		PeerLog: s.peerPort.PeerLog,
		Tasks:   &s.wg,
		Claimed: &s.claimed,

		HealthPeers: s.healthPeers,

		Name:      s.cfg.Name,
		Address:   s.cfg.address(),
		Listen:    s.cfg.Peer,
		Join:      s.cfg.Join,
		Cleanup:   s.cfg.Cleanup,
		SlowDisk:  s.cfg.SlowDisk,
		Heartbeat: s.cfg.Heartbeat,
		HoldLevel: s.cfg.HoldLevel,
		Grants:    s.cfg.Security != nil && !s.cfg.OpenJoins,
		Timing:    s.cfg.timing.cluster,

		Fail:             s.end,
		OnRemoved:        s.onRemoved,
		OnCopy:           s.stopAsCopy,
		Withdraw:         s.withdraw,
		Joining:          func() bool { return s.maintenanceTask() == taskJoin },
		QuorumLossReason: s.majorityLost,
		Status: func(member bool) any {
			if member {
				return s.Status()
			}
			return Status{}
		},
	}
	o.JoinIfUnused = s.joinIfUnused
	o.OnClaimed = func(by *cluster.Claimant) {
		if n := s.node.Load(); n.Replica == r {
			s.onClaimed(n, by)
		}
	}
	o.LeaveAndJoin = func(addresses []string) error {
		if n := s.node.Load(); n.Replica == r {
			return s.leaveAndJoin(n, addresses)
		}
		return errRetry
	}
	for _, n := range s.cfg.Cluster {
		o.Cluster = append(o.Cluster, cluster.Listed(n))
	}
	return o
}

// newIncarnation empties the data directory and gives the node a new Raft server ID. If join is not empty, the new
// server will join through those addresses. The caller must have closed the current replica. Errors match ErrDisk.
func (s *Store) newIncarnation(join []string) error {
	if err := s.dir.ResetIdentity(join, s.sealing.HasKey()); err != nil {
		return err
	}
	s.peers.Reset()
	s.hintPeers.Reset()
	s.healthPeers.Reset()
	s.sealing.Reset()
	return s.dir.Empty()
}

// restart closes n, calls change to modify the data directory, and starts a new node.
func (s *Store) restart(n *node, change func() error) error {
	if err := n.Close(); err != nil {
		s.log.Warn("cannot close the node's files before restarting Raft", "error", err)
	}
	if err := change(); err != nil {
		return err
	}
	return s.start()
}

// checkSnapshotSupport and onLogRollback forward callbacks from Raft to the current cluster.Member. They do nothing
// until Open has started the replica.

func (s *Store) checkSnapshotSupport(id serverid.ID, address string) error {
	if n := s.node.Load(); n != nil {
		return n.member.CheckSnapshotReadable(id, address)
	}
	return nil
}

func (s *Store) onLogRollback(id serverid.ID, acked, last uint64) {
	if n := s.node.Load(); n != nil {
		n.member.ReportRollback(id, acked, last)
	}
}

// onUnreachable records that the peer p could not be reached, so that the transport drops its cached address for p.
func (s *Store) onUnreachable(p peernet.Peer) {
	if n := s.node.Load(); n != nil && n.Layer != nil {
		n.Layer.Unseen(p)
	}
}
