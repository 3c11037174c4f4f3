package raftstore

import (
	"testing"
	"time"
)

// AdvanceLogTime advances the Raft log's timestamp by d. s must be the leader. It appends one log entry for every 5 s,
// because one entry can age idle client sessions by only a few seconds.
func AdvanceLogTime(t testing.TB, s *Store, d time.Duration) {
	t.Helper()
	for ; d > 0; d -= 5 * time.Second {
		stamp, _ := s.node.Load().State.Clock()
		ProposeTimestamp(t, s, stamp+5000)
	}
}
