package raftstore

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// JumpAhead has the log's time be ahead, as a leader does whose clock is, and which is then put right.
func JumpAhead(t testing.TB, s *Store, d time.Duration) {
	t.Helper()
	ProposeTimestamp(t, s, uint64(time.Now().Add(d).UnixMilli()))
}

// Stamp has the log get an entry with a stamp, from a leader. It may have to lead again first, on a busy machine.
func ProposeTimestamp(t testing.TB, s *Store, stamp uint64) {
	t.Helper()
	b := entry.Begin(nil)
	entry.PutHeader(b, entry.Header{Stamp: stamp})
	testutil.Until(t, func() error {
		_, err := s.node.Load().Raft.Propose(b)()
		if err != nil {
			err = errors.Join(err, s.Transfer(t.Context(), s.cfg.Name))
		}
		return err
	})
}

// Idle has a leader's clock go on as if so much time had passed without a log entry.
func SimulateIdle(s *Store, d time.Duration) {
	n := s.node.Load()
	n.Clock.Advance(n.Clock.Read() + uint64(d.Milliseconds()))
}

// Agreed has a leader hear now, and not at its next question, what its own clock says.
func SyncClock(s *Store) {
	s.node.Load().Clock.SetMedian(uint64(s.cfg.wallClock().UnixMilli()), time.Now())
}

// LastStamp is the log's time as of the last entry.
func LastTimestamp(s *Store) time.Time {
	stamp, _ := s.node.Load().State.Clock()
	return time.UnixMilli(int64(stamp))
}

// A WallClock is a node's that a test sets.
type WallClock struct{ ahead atomic.Int64 }

// Set puts the clock forward, or back, from the right time.
func (w *WallClock) Set(ahead time.Duration) { w.ahead.Store(int64(ahead)) }

// Of has a node go by the clock.
func (w *WallClock) Install(cfg *Config) {
	cfg.wallClock = func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }
}

// LogTime is the log's time as a node goes on with it.
func (s *Store) LogTime() time.Time { return time.UnixMilli(int64(s.node.Load().Clock.Read())) }

// HasSeenLastTimestamp tells whether a node that does not lead has seen the log's last stamp, so that it could go on from
// there.
func HasSeenLastTimestamp(s *Store) bool {
	n := s.node.Load()
	stamp, _ := n.State.Clock()
	return n.Clock.Read() >= stamp
}
