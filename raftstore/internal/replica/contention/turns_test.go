package contention

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

func namesOf(keys ...string) (names []state.Name) {
	for _, k := range keys {
		names = append(names, state.Name{In: state.Records, ID: []byte(k)})
	}
	return names
}

func putIf(key string, c wire.If) []entry.Op {
	return []entry.Op{{Kind: entry.Store, ID: []byte(key), If: wire.Condition{If: c}}}
}

func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x Turns
		var mu sync.Mutex
		got := make(map[serverid.ID]time.Duration) // got maps each node to the time at which it received its lease.
		has := func() map[serverid.ID]time.Duration {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			return maps.Clone(got)
		}
		begun := time.Now()
		take := func(ctx context.Context, by serverid.ID, keys ...string) {
			go func() {
				x.Take(ctx, by, namesOf(keys...))
				mu.Lock()
				defer mu.Unlock()
				got[by] = time.Since(begun)
			}()
			has()
		}
		gone, leave := context.WithCancel(t.Context())
		take(t.Context(), "a", "1", "2", "1")
		take(gone, "gone", "2", "3")
		take(t.Context(), "b", "2")
		take(t.Context(), "c", "3", "1")
		take(t.Context(), "d", "4")
		if len(has()) != 2 || x.count.Load() != 8 {
			t.Fatalf("turns %v, %d records", has(), x.count.Load())
		}
		leave()
		if x.BlockingTurn("b", putIf("2", wire.IfVersion)) == nil ||
			x.BlockingTurn("b", putIf("2", wire.Always)) != nil ||
			x.BlockingTurn("a", putIf("2", wire.IfVersion)) != nil ||
			x.BlockingTurn("a", putIf("5", wire.IfVersion)) != nil {
			t.Error("only a conditional write must wait, and only for another node's turn")
		}
		synctest.Sleep(turnLease / 2)
		// This release must have no effect, because node b does not hold the lease.
		x.Release("b", putIf("2", wire.IfVersion))
		if len(has()) != 3 {
			t.Errorf("a node released a turn that it did not hold: %v", has())
		}
		over := x.BlockingTurn("c", putIf("1", wire.IfVersion))
		x.Release("a", putIf("1", wire.IfVersion)) // A write to one key releases node a's lease on all of its keys.
		<-over
		if has()["b"] != turnLease/2 || has()["c"] != turnLease/2 {
			t.Errorf("after the first change: %v", has())
		}
		take(t.Context(), "e", "1", "2", "3", "4")
		synctest.Sleep(2 * turnLease)
		if has()["e"] != turnLease/2*3 {
			t.Errorf("after the leases expired: %v", has())
		}
		synctest.Sleep(turnLease)
		if x.count.Load() != 0 || len(x.queues) != 0 {
			t.Errorf("%d records are left in %d queues", x.count.Load(), len(x.queues))
		}
	})
}

// TestTurnCoversSlowWrites checks that a turn (a lease on a key) begins only after earlier writes have been applied,
// and lasts until its holder's write completes. This must hold even if those writes take longer than the lease
// duration, turnLease.
func TestTurnCoversSlowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 3 * turnLease
		x := Turns{Settle: func(context.Context) { time.Sleep(slow) }}
		begun := time.Now()
		x.Take(t.Context(), "a", namesOf("1"))
		if took := time.Since(begun); took != slow {
			t.Errorf("the turn began after %v", took)
		}
		next := make(chan time.Duration)
		go func() {
			x.Take(t.Context(), "b", namesOf("1"))
			next <- time.Since(begun)
		}()
		synctest.Sleep(turnLease / 2)
		x.BlockingTurn("a", putIf("1", wire.IfVersion))
		synctest.Sleep(slow)
		x.Release("a", putIf("1", wire.IfVersion))
		if at := <-next; at != 2*slow+turnLease/2 {
			t.Errorf("the next turn began after %v", at)
		}
	})
}

// TestTurnExpiresWithoutCommit checks that a node cannot extend its lease on a key forever by sending writes that never
// complete.
func TestTurnExpiresWithoutCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x Turns
		x.Take(t.Context(), "a", namesOf("1"))
		over := x.BlockingTurn("b", putIf("1", wire.IfVersion))
		for range 4 {
			x.BlockingTurn("a", putIf("1", wire.IfVersion))
			synctest.Sleep(commitLease / 2)
		}
		select {
		case <-over:
		default:
			t.Error("the turn did not expire")
		}
	})
}
