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

// entryTime is what an entry takes in these tests, on a clock that is not real.
const entryTime = 4 * time.Millisecond

// averageWrite has callers write, and tells how long a write took on average, in times of an entry's.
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
			b.Submit(removeOps("id"), func(_ []entry.Result, err error) { done <- err })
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

// Callers that write one thing after the other share entries. If they took turns, each write would take 1.9 entries.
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

// Callers that come at random lose next to nothing. Without any wait a write would take its own entry, and half of
// another if one is under way: at a rate of r for each entry's time, that is so for the part r/(r+e^-r) of the time.
func TestOpenLoopClientsAreNotDelayed(t *testing.T) {
	for rate, without := range map[float64]float64{0.1: 1.05, 0.5: 1.226, 1: 1.366, 3: 1.492, 30: 1.5} {
		got := averageWrite(t, func(wg *sync.WaitGroup, write func()) {
			rng := rand.New(rand.NewPCG(2, 0))
			for range int(2000 * max(1, rate/3)) {
				time.Sleep(time.Duration(rng.ExpFloat64() / rate * float64(entryTime)))
				wg.Go(write)
			}
		})
		if got > 1.05*without {
			t.Errorf("%v for each entry: a write takes %.3f entries, and would take %.3f", rate, got, without)
		}
	}
}
