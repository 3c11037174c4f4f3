package replica

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestExpiryEntryIsDue checks that the leader proposes an entry when sessions must expire or be evicted, and wakes up
// early if a session expires before the next tick.
func TestExpiryEntryIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		// in is the time from the start of the test case until the session expires. 0 means that there is no session.
		in       time.Duration
		limit    uint64
		proposes bool
		wait     time.Duration
	}{
		"none":              {0, 0, false, expiryTick},
		"much later":        {time.Hour, 0, false, expiryTick},
		"at the next tick":  {expiryTick, 0, false, expiryTick},
		"before":            {expiryTick - time.Millisecond, 0, false, expiryTick - time.Millisecond},
		"in a moment":       {time.Millisecond, 0, false, time.Millisecond},
		"now":               {-time.Millisecond, 0, true, expiryTick},
		"long ago":          {-time.Hour, 0, true, expiryTick},
		"as many as may be": {time.Hour, 2, false, expiryTick},
		"too many":          {time.Hour, 1, true, expiryTick},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, err := state.Open(filepath.Join(t.TempDir(), datadir.StateFile), state.Options{})
			testutil.OK(t, err)
			defer m.Close()
			n := &Replica{settings: Settings{Sessions: c.limit}, State: m}
			if c.in != 0 {
				before := time.Now().Add(-2 * time.Hour)
				for i, in := range []time.Duration{c.in, 2 * time.Hour} {
					first := newSession
					b := entry.AppendOp(entry.AppendOp(entry.Begin(nil), &first),
						&entry.Op{
							Kind:     entry.Add,
							Identity: entry.Identity{Origin: 1, Counter: uint64(i + 1), Low: 1},
							Timeout:  uint64((time.Since(before) + in).Milliseconds()),
							ID:       []byte{byte(i + 1)},
							Data:     []byte("data"),
						})
					entry.PutHeader(b, entry.Header{Stamp: uint64(before.UnixMilli()), Count: 2})
					if _, err := m.Apply(uint64(i+1), 1, b); err != nil {
						t.Fatal(err)
					}
				}
			}
			n.Clock.Advance(logtime.Wall(time.Now()))
			if due, wait := (leaderLoop{n}).due(); due != c.proposes || wait != c.wait {
				t.Errorf("%s: due %v, wait %s; want %v, %s", name, due, wait, c.proposes, c.wait)
			}
		})
	}
}

// TestExpiryUsesLogTime checks that the leader expires sessions by the log time, even if the log time is ahead of the
// wall clock.
func TestExpiryUsesLogTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := state.Open(filepath.Join(t.TempDir(), datadir.StateFile), state.Options{})
		testutil.OK(t, err)
		defer m.Close()
		first := newSession
		b := entry.AppendOp(entry.AppendOp(entry.Begin(nil), &first),
			&entry.Op{Kind: entry.Add, Identity: entry.Identity{Origin: 1, Counter: 1, Low: 1},
				Timeout: 210, ID: []byte("a session"), Data: []byte("data")})
		entry.PutHeader(b, entry.Header{Stamp: uint64(time.Now().Add(30 * time.Minute).UnixMilli()), Count: 2})
		if _, err := m.Apply(1, 1, b); err != nil {
			t.Fatal(err)
		}
		n := leaderLoop{&Replica{State: m}}
		for _, want := range []struct{ slept, wait time.Duration }{
			{0, expiryTick}, {160 * time.Millisecond, expiryTick}, {49 * time.Millisecond, time.Millisecond},
		} {
			synctest.Sleep(want.slept)
			if due, wait := n.due(); due || wait != want.wait {
				t.Errorf("too soon: wait %s, want %s, due %v", wait, want.wait, due)
			}
		}
		synctest.Sleep(time.Millisecond)
		if due, _ := n.due(); !due {
			t.Error("no entry is due for a session that has expired")
		}
	})
}
