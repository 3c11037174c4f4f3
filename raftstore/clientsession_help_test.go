package raftstore

import (
	"testing"
	"time"
)

// AdvanceLogTime advances the timestamp in the Raft log of the leader s by d. It appends one entry per 5 s, because the
// clock that expires idle client sessions advances by only a few seconds per entry.
func AdvanceLogTime(t testing.TB, s *Store, d time.Duration) {
	t.Helper()
	for ; d > 0; d -= 5 * time.Second {
		stamp, _ := s.node.Load().State.Clock()
		ProposeTimestamp(t, s, stamp+5000)
	}
}
