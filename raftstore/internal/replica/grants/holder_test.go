package grants

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
)

func TestPollWaitsForARecall(t *testing.T) {
	run(t, func(f *fixture) {
		poll := func() (time.Duration, int) {
			began := time.Now()
			r, _ := f.send("", lease.Poll{Holder: f.holder, Wait: lease.MaxWait})
			return time.Since(began), len(r.Recalls)
		}
		if took, recalls := poll(); took != lease.MaxWait || recalls != 0 {
			f.Errorf("got %d recalls after %v, want none after the whole wait", recalls, took)
		}
		time.AfterFunc(time.Millisecond, func() { f.begin(cachedDB, "key") })
		if took, recalls := poll(); took != time.Millisecond || recalls != 1 {
			f.Errorf("got %d recalls after %v, want one at once", recalls, took)
		}
		// Neither poll has asked for a lease.
		f.wantWait(f.begin(cachedDB, "key"), lease.LeaderDuration-lease.MaxWait-time.Millisecond)
	})
}

func TestPollOfAnotherTermIsRefused(t *testing.T) {
	run(t, func(f *fixture) {
		if _, err := f.table.Renew(f.Context(), lease.Poll{Renew: true}, Arrival{Term: 2}); err != wire.NotOK {
			f.Errorf("got %v, want NotOK", err)
		}
	})
}

func TestPenaltyDoubles(t *testing.T) {
	run(t, func(f *fixture) {
		beLate := func(want time.Duration) {
			f.Helper()
			f.poll(f.poll(0).Last)
			f.wantGrant("key", true)
			first, second := f.begin(cachedDB, "key"), f.begin(cachedDB, "key")
			f.wantWait(first, lease.LeaderDuration)
			f.wantWait(second, 0)
			if r := f.poll(0); r.Renewed || r.Penalty != want || r.Delay != 2*lease.LeaderDuration {
				f.Fatalf("got %+v, want the penalty %v for both delays", r, want)
			}
			if r := f.poll(0); r.Penalty != 0 || r.Delay != 0 {
				f.Fatalf("got %+v, want the penalty to be reported once", r)
			}
			f.wantGrant("key", false)
			time.Sleep(want)
		}
		for penalty := minPenalty; penalty <= maxPenalty; penalty *= 2 {
			beLate(penalty)
		}
		beLate(maxPenalty)
		time.Sleep(forgiveAfter + time.Second)
		beLate(minPenalty)
	})
}

func TestRecallsAreBounded(t *testing.T) {
	run(t, func(f *fixture) {
		all := keys(maxRecalls + 100)
		for _, key := range all {
			f.wantGrant(key, true)
		}
		for _, key := range all {
			w := f.begin(cachedDB, key)
			if !w.Blocked() {
				f.Fatalf("the write of %s passes the holder", key)
			}
			w.End(NotProposed)
		}
		if r := f.poll(0); len(r.Recalls) != maxRecalls+1 || r.Recalls[maxRecalls] != lease.Whole(cachedDB) {
			f.Errorf("got %d recalls, want %d and then the whole database", len(r.Recalls), maxRecalls)
		}
	})
}

func TestHoldersAreBounded(t *testing.T) {
	run(t, func(f *fixture) {
		add := func(client string) (n int) {
			for ; ; n++ {
				if _, err := f.send(client, lease.Poll{Renew: true}); err != nil {
					return n
				}
			}
		}
		named, unnamed := add("greedy"), add("")
		if named != maxHolders/2 || 1+named+unnamed != maxHolders {
			f.Errorf("one name has got %d holders, and the others %d", named, unnamed)
		}
		time.Sleep(lease.LeaderDuration / 2)
		holder := f.poll(0).Holder
		time.Sleep(lease.LeaderDuration / 2)
		if n := add(""); n != maxHolders-1 || f.poll(0).Holder != holder {
			f.Errorf("%d holders have replaced those without a lease, want all but the one that has renewed", n)
		}
	})
}

func TestSilentHolderIsForgotten(t *testing.T) {
	run(t, func(f *fixture) {
		silent := f.holder
		time.Sleep(lease.Retention + time.Second)
		f.holder = 0
		f.poll(0)
		f.wantGrant("key", true)
		if n := len(f.table.records[lease.IDOf(cachedDB, "key")]); n != 1 || f.table.holders[silent] != nil {
			f.Errorf("the record has %d grants, want only that of the new holder", n)
		}
	})
}
