package combiner

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// batchTime is the latency of one batch in these tests, on the fake clock.
const batchTime = 4 * time.Millisecond

// A clientMix starts simulated clients in wg. Each call of update executes one update of the given keys.
type clientMix func(wg *sync.WaitGroup, update func(keyHashes ...uint64))

// meanLatency returns the mean latency of the clients' updates, as a multiple of batchTime. roundTrip is the result of
// Combiner.RoundTrip. It also checks that no lock stays in the table.
func meanLatency(t *testing.T, roundTrip time.Duration, clients clientMix) float64 {
	var updates, total atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		c := New[int]()
		c.RoundTrip = func(int) time.Duration { return roundTrip }
		execute := func(all func() []int) int {
			n := len(all())
			time.Sleep(batchTime)
			return n
		}
		var wg sync.WaitGroup
		clients(&wg, func(keyHashes ...uint64) {
			began := time.Now()
			c.Do(t.Context(), keyHashes, 0, execute, nil)
			updates.Add(1)
			total.Add(int64(time.Since(began)))
		})
		wg.Wait()
		synctest.Sleep(batchTime) // The last delay times out.
		for i := range c.locks.shards {
			if n := len(c.locks.shards[i].inUse); n > 0 {
				t.Errorf("shard %d still has %d locks", i, n)
			}
		}
	})
	return float64(total.Load()) / float64(updates.Load()) / float64(batchTime)
}

// sequentialClients returns n clients that each send an update soon after their previous one. An update changes a
// shared key and a key of the client's own, like a queue and a job.
func sequentialClients(n uint64) clientMix {
	const sharedKey = 5
	return func(wg *sync.WaitGroup, update func(...uint64)) {
		for i := range n {
			rng := rand.New(rand.NewPCG(1, i))
			wg.Go(func() {
				for range 200 {
					time.Sleep(time.Duration(rng.Int64N(int64(batchTime / 8))))
					update(sharedKey, 2*i)
				}
			})
		}
	}
}

func TestSequentialClientsShareBatches(t *testing.T) {
	for clients, most := range map[uint64]float64{1: 1, 2: 1.1, 7: 1.1, 32: 1.25} {
		if got := meanLatency(t, batchTime, sequentialClients(clients)); got > most {
			t.Errorf("%d clients: an update takes %.2f batches, want at most %.2f", clients, got, most)
		}
	}
	if got := meanLatency(t, 0, sequentialClients(7)); got < 1.8 {
		t.Errorf("without the delay, an update takes %.2f batches, want nearly 2", got)
	}
}

// randomArrivals returns clients that update one key at random times, on average rate times per batchTime.
func randomArrivals(rate float64) clientMix {
	return func(wg *sync.WaitGroup, update func(...uint64)) {
		rng := rand.New(rand.NewPCG(2, 0))
		for range int(2000 * max(1, rate/3)) {
			time.Sleep(time.Duration(rng.ExpFloat64() / rate * float64(batchTime)))
			wg.Go(func() { update(1) })
		}
	}
}

// overlappingVisitors are visitors who each write a new session. Every tenth visitor sends two overlapping requests.
// All keys are in one shard, so that the test needs few visitors.
func overlappingVisitors(wg *sync.WaitGroup, update func(...uint64)) {
	for visitor := range uint64(2000) {
		wg.Go(func() { update(visitor * shardCount) })
		time.Sleep(batchTime / 2)
		if visitor%10 == 0 {
			wg.Go(func() { update(visitor * shardCount) })
		}
	}
}

// TestIndependentClientsAreNotDelayed checks that the delay costs little if the clients do not return.
func TestIndependentClientsAreNotDelayed(t *testing.T) {
	for _, c := range []struct {
		name     string
		clients  clientMix
		maxRatio float64
	}{
		{"0.1 arrivals per batch", randomArrivals(0.1), 1.05},
		{"1 arrival per batch", randomArrivals(1), 1.05},
		{"3 arrivals per batch", randomArrivals(3), 1.05},
		{"30 arrivals per batch", randomArrivals(30), 1.05},
		{"sessions", overlappingVisitors, 1.005},
	} {
		ratio := meanLatency(t, batchTime, c.clients) / meanLatency(t, 0, c.clients)
		t.Logf("%s: the delay multiplies the latency by %.3f", c.name, ratio)
		if ratio > c.maxRatio {
			t.Errorf("%s: want at most %.3f", c.name, c.maxRatio)
		}
	}
}
