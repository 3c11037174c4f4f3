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

// electionHeartbeats is the duration of an ordinary election after a leader has fallen silent, in units of
// Config.Heartbeat.
const electionHeartbeats = 2

// LeaderlessSince implements [serve.Member].
func (s storeExtension) LeaderlessSince() time.Time {
	n := s.node.Load()
	n.noteContact(n.Raft.LastContact())
	status := n.catchUp.Load()
	since := status.lastContact
	// A node may get a leader's requests although its own requests get no response.
	if failing := status.leaderlessSince; !failing.IsZero() && failing.Before(since) {
		since = failing
	}
	hasHadLeader := status.leaderIndex > 0
	if !hasHadLeader || time.Since(since) < electionHeartbeats*s.cfg.Heartbeat {
		return time.Time{}
	}
	return since
}

// noteContact records that n had a leader at the given time. Raft forgets a leader's contacts when its term ends.
func (n *node) noteContact(at time.Time) {
	n.updateCatchUp(func(s *catchUpStatus) {
		if at.After(s.lastContact) {
			s.lastContact = at
		}
	})
}

// noteReadiness records the result err of a readiness check that began at the given time.
func (n *node) noteReadiness(began time.Time, err error) {
	if err == nil { // This covers a leader whose followers' disks are too slow to acknowledge entries.
		n.noteContact(began)
	}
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
