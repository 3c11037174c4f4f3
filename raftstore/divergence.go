package raftstore

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/cluster/divergence"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/wire"
)

// A Verification is the result of [Store.Verify]. It has the log index at which the members were compared, a
// VerifiedMember for each member, and OK, which is true if all members were verified and have the same contents.
type Verification = divergence.Report

// A VerifiedMember is one member's part of a Verification.
type VerifiedMember = divergence.MemberReport

// The values of VerifiedMember.Verdict.
const (
	VerdictAgrees     = divergence.Agrees     // a majority has the same contents, or all verified members have
	VerdictDiffers    = divergence.Differs    // a majority has other contents; the member stops with ErrDiverged
	VerdictUndecided  = divergence.Undecided  // members differ, and no contents have a majority
	VerdictUnverified = divergence.Unverified // the member is down, too far behind, or could not read its state
)

// Verify compares the contents of all members' state files at one log index, while the cluster serves. Status shows
// its progress. A difference is not an error: it is in the result, and in Status.Divergence.
//
// The errors are ErrNoLeader, the error of ctx, and ErrRefused if another verification runs or the cluster's level is
// too low.
func (s *Store) Verify(ctx context.Context) (Verification, error) {
	ctx, cancel := s.replicaContext(ctx)
	defer cancel()
	asking, stop := context.WithTimeout(ctx, s.cfg.timing.cluster.Change)
	defer stop()
	if has, err := s.hasLevel(asking, level.RunningHash); err != nil {
		return Verification{}, err
	} else if !has {
		return Verification{}, refuse("verification needs cluster level %d: upgrade all members, and start them "+
			"without -hold-level", level.RunningHash)
	}
	v, err := s.monitor.Verify(ctx, s.node.Load().Replica, func(ctx context.Context, marker []byte) error {
		if err := s.Remove(ctx, marker); errors.Is(err, wire.Disconnected) {
			return ErrNoLeader
		} else if !errors.Is(err, wire.NotOK) {
			return err
		}
		return nil
	})
	if err != nil {
		err = cmp.Or(s.Err(), err)
	}
	return v, err
}

// Rejoin prepares the data directory of a node that has stopped with ErrDiverged. It moves the node's files into the
// subdirectory kept. At its next start the node joins its cluster as a new server and receives the cluster's data.
// After an interruption, call Rejoin again.
//
// The errors are ErrInUse, ErrForeign, ErrRefused if the node has not diverged, and those of the files.
func Rejoin(dir string) (kept string, err error) {
	lock, err := datadir.LockNode(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return datadir.SetAside(dir)
}

// watchDivergence stops this node for good if a majority of its cluster has a different state.
func (s *Store) watchDivergence() {
	n, reason := s.monitor.Run(s.ctx)
	if n == nil {
		return
	}
	others := slices.DeleteFunc(n.Raft.Members(), func(m raftnode.Member) bool { return m.ID == n.ID })
	d := &datadir.Divergence{Server: n.ID, Reason: reason}
	for _, m := range others {
		d.Peers = append(d.Peers, n.Raft.Peer(m).Address)
	}
	n.Abort()
	if err := s.dir.ChangeOf(n.ID, func(id *datadir.Identity) { id.Diverged = d }); err != nil {
		s.log.Error("could not record that this node has diverged: empty its data directory before you start it again",
			"error", err)
	}
	if err := n.Close(); err != nil { // from here on, local reads fail too
		s.log.Warn("closing the files of the diverged node", "error", err)
	}
	s.monitor.Announce(s.ctx, n, others)
	s.end(d.Err(s.cfg.Dir))
}
