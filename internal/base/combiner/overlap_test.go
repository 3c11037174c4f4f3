package combiner

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestUpdatesOfASharedKeyFormBatches queues updates that each have a shared key and a key of their own, whose hash is
// lower or higher.
func TestUpdatesOfASharedKeyFormBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const updates, shared = 1000, 1001
		c, batches := New[uint64](), 0
		var wg sync.WaitGroup
		for i := range uint64(updates) {
			wg.Go(func() {
				c.Do(t.Context(), []uint64{shared, 2 * i}, i, func(all func() []uint64) int {
					time.Sleep(time.Second)
					batches++
					return len(all())
				}, nil)
			})
		}
		if wg.Wait(); batches < 2 || batches > updates/50 {
			t.Errorf("%d updates took %d batches, want a few of limited size", updates, batches)
		}
	})
}

// TestRandomOverlaps checks the package's invariants with overlapping keys, partial batches and timeouts.
func TestRandomOverlaps(t *testing.T) {
	type update struct {
		keys       []uint64
		executions int
	}
	synctest.Test(t, func(t *testing.T) {
		c := New[*update]()
		var owners [40]atomic.Pointer[update] // the first update of the batch that is using each key
		execute := func(all func() []*update) int {
			batch := all()
			batch = batch[:(len(batch)+1)/2]
			for _, u := range batch {
				u.executions++
				for _, key := range u.keys {
					if owners[key].CompareAndSwap(nil, batch[0]) {
						defer owners[key].Store(nil)
					} else if owners[key].Load() != batch[0] {
						t.Errorf("two batches are using key %d", key)
					}
				}
			}
			time.Sleep(time.Millisecond)
			return len(batch)
		}
		var wg sync.WaitGroup
		for seed := range uint64(50) {
			wg.Go(func() {
				r := rand.New(rand.NewPCG(seed, 0))
				for range 100 {
					u := &update{keys: []uint64{10 * r.Uint64N(4), r.Uint64N(40), r.Uint64N(40)}[:1+r.IntN(3)]}
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(r.IntN(30))*time.Millisecond)
					done := c.Do(ctx, slices.Clone(u.keys), u, execute, nil)
					if cancel(); u.executions > 1 || done != (u.executions == 1) {
						t.Errorf("Do returned %v after %d executions", done, u.executions)
					}
				}
			})
		}
		wg.Wait()
		isHeld := func(l *keyLock[*update]) bool { return len(l.held) > 0 }
		for i := range c.locks.shards {
			s := &c.locks.shards[i]
			if len(s.inUse) > 0 || slices.ContainsFunc(s.free, isHeld) {
				t.Errorf("shard %d still has a lock in use", i)
			}
		}
	})
}
