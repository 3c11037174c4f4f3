package batch

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// entryTime is the latency of one log entry in these tests, on the fake clock.
const entryTime = 4 * time.Millisecond

// averageWrite returns the average latency of writes to a Batcher, as a multiple of entryTime. The parameter callers is
// a function that starts the simulated clients.
func averageWrite(t *testing.T, callers func(wg *sync.WaitGroup, write func())) float64 {
	var writes, took atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		opts := testOptions(nil, 128<<10, 2)
		opts.Raft = &slowLeader{took: func() time.Duration { return entryTime }}
		b := New(opts)
		defer b.Close()
		var wg sync.WaitGroup
		callers(&wg, func() {
			sent, done := time.Now(), make(chan error, 1)
			b.Submit(noDeadline, removeOps("id"), func(_ []entry.Result, err error) { done <- err })
			if err := <-done; err != nil {
				t.Error(err)
			}
			writes.Add(1)
			took.Add(int64(time.Since(sent)))
		})
		wg.Wait()
	})
	return float64(took.Load()) / float64(writes.Load()) / float64(entryTime)
}

// TestClosedLoopClientsShareEntries uses clients that each send a write as soon as their previous write completes. It
// checks that their writes share log entries. If the clients split into two groups that take turns, each write would
// take 1.9 times as long as one commit.
func TestClosedLoopClientsShareEntries(t *testing.T) {
	for callers, most := range map[int]float64{1: 1, 2: 1.1, 7: 1.1, 64: 1.25} {
		got := averageWrite(t, func(wg *sync.WaitGroup, write func()) {
			for i := range callers {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				wg.Go(func() {
					for range 200 {
						time.Sleep(time.Duration(rng.Int64N(int64(entryTime / 8))))
						write()
					}
				})
			}
		})
		if got > most {
			t.Errorf("%d callers: a write takes %.2f entries, want %.2f at most", callers, got, most)
		}
	}
}

// TestOpenLoopClientsAreNotDelayed checks that the group commit delay adds at most 5% latency for clients whose writes
// arrive at random times.
//
// The baseline without any delay is as follows. A write waits for its own log entry to commit, plus half that time if
// another entry is in flight. If r writes arrive during one commit, an entry is in flight for the fraction r/(r+e^-r)
// of the time.
func TestOpenLoopClientsAreNotDelayed(t *testing.T) {
	for rate, without := range map[float64]float64{0.1: 1.05, 0.5: 1.226, 1: 1.366, 3: 1.492, 30: 1.5} {
		got := averageWrite(t, func(wg *sync.WaitGroup, write func()) {
			rng := rand.New(rand.NewPCG(2, 0))
			for range int(2000 * max(1, rate/3)) {
				synctest.Sleep(time.Duration(rng.ExpFloat64() / rate * float64(entryTime)))
				wg.Go(write)
			}
		})
		if got > 1.05*without {
			t.Errorf("%v writes per entry: a write takes %.3f entries, want about %.3f", rate, got, without)
		}
	}
}
