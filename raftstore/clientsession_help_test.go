package raftstore

import (
	"testing"
	"time"
)

// AdvanceLogTime has a leader's log go on by so much, as quickly as that can be: client sessions that are not heard of are
// forgotten by a clock that goes on by some seconds with each entry.
func AdvanceLogTime(t testing.TB, s *Store, d time.Duration) {
	t.Helper()
	for ; d > 0; d -= 5 * time.Second {
		stamp, _ := s.node.Load().State.Clock()
		ProposeTimestamp(t, s, stamp+5000)
	}
}
