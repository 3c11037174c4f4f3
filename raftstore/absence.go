package raftstore

import (
	"time"

	"github.com/distcache/distcache/internal/engine/serve"
)

// This file tells a node's front ends when the node is cut off, so that they can fence off late writes; see
// internal/engine/serve/absence.go.

var _ serve.Member = storeExtension{}

// HasOtherVoters implements [serve.Member].
func (s storeExtension) HasOtherVoters() bool { return !s.node.Load().Raft.SoleVoter() }

// LeaderlessSince implements [serve.Member].
func (s storeExtension) LeaderlessSince() time.Time {
	return s.node.Load().catchUp.Load().leaderlessSince
}

// noteLeaderless records the result err of a readiness check that began at the given time.
func (n *node) noteLeaderless(began time.Time, err error) {
	n.updateCatchUp(func(s *catchUpStatus) {
		hasHadLeader := s.leaderIndex > 0
		switch {
		case notReadyCause(err) != causeNoLeader:
			s.leaderlessSince = time.Time{}
		case s.leaderlessSince.IsZero() && hasHadLeader:
			s.leaderlessSince = began
		}
	})
}
