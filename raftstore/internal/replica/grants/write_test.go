package grants

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
)

func TestWriteWaitsOnlyForItsOwnRecords(t *testing.T) {
	run(t, func(f *fixture) {
		f.wantWait(f.begin(ordinaryDB, "key"), 0)
		f.wantWait(f.begin(otherCachedDB), 0)
		w := f.begin(cachedDB, "key", "other")
		f.wantWait(f.begin(cachedDB, "other"), 0)
		if w.MayChange(cachedDB, []byte("key")) || !w.MayChange(cachedDB, []byte("other")) {
			f.Error("want only the granted record to be held")
		}
		f.wantWait(w, lease.LeaderDuration)
	})
}

func TestAcknowledgmentEndsTheWait(t *testing.T) {
	for name, acked := range map[string]uint64{"recall": 1, "farewell": lease.Farewell} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				poll := lease.Poll{Holder: f.holder, Acked: acked}
				time.AfterFunc(time.Millisecond, func() { f.table.Acknowledge(poll) })
				f.wantWait(f.begin(cachedDB, "key"), time.Millisecond)
				f.wantGrant("key", acked != lease.Farewell)
			})
		})
	}
}

func TestSecondWriteWaitsForTheSameRecall(t *testing.T) {
	for name, first := range map[string][]string{"record": {"key"}, "database": nil} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.begin(cachedDB, first...).End(NotProposed)
				time.Sleep(lease.MaxWait)
				if r := f.poll(0); !r.Renewed || len(r.Recalls) != 1 { // The new lease comes with the recall.
					f.Fatalf("got %+v, want a lease and the recall", r)
				}
				f.wantWait(f.begin(cachedDB, "key"), lease.LeaderDuration-lease.MaxWait)
				f.wantWait(f.begin(cachedDB, "key"), 0)
			})
		})
	}
}

func TestWriteWaitsForItsLatestRecall(t *testing.T) {
	run(t, func(f *fixture) {
		f.wantGrant("other", true)
		f.begin(cachedDB, "other").End(NotProposed)
		w := f.begin(cachedDB, "key", "other")
		f.poll(1)
		f.wantWait(w, lease.LeaderDuration)
	})
}

func TestOldAcknowledgmentKeepsNewGrant(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin(cachedDB, "key").End(NotProposed)
		f.wantGrant("key", true)
		f.poll(1)
		f.wantWait(f.begin(cachedDB, "key"), lease.LeaderDuration)
	})
}

func TestLargeWriteRecallsItsDatabase(t *testing.T) {
	run(t, func(f *fixture) {
		w := f.begin(cachedDB, keys(maxRecordsPerWrite+1)...)
		if r := f.poll(0); len(w.records) != 0 || len(r.Recalls) != 1 || r.Recalls[0] != lease.Whole(cachedDB) {
			f.Errorf("the write lists %d records, and has recalled %x", len(w.records), r.Recalls)
		}
		w.End(NotProposed)
		f.wantGrant("key", false)
		f.poll(1)
		f.wantGrant("key", true)
	})
}

func TestCanceledWriteStopsWaiting(t *testing.T) {
	run(t, func(f *fixture) {
		ctx, cancel := context.WithTimeout(f.Context(), time.Millisecond)
		defer cancel()
		if err := f.begin(cachedDB, "key").Wait(ctx); err == nil || f.poll(0).Penalty != 0 {
			f.Errorf("got the error %v, want a timeout without a penalty", err)
		}
	})
}

func TestNewTermDelaysOnlyCachedDatabases(t *testing.T) {
	run(t, func(f *fixture) {
		f.table.Serve(2, logTime, cached)
		f.table.Serve(1, logTime, 0) // A late call for an earlier term has no effect.
		f.wantGrant("key", false)
		old := f.table.NewWrite()
		old.AddRecord(ordinaryDB, nil)
		if old.Begin(1); old.Term() != noTerm || old.MayChange(ordinaryDB, nil) {
			f.Error("a write of the old term may be proposed")
		}
		f.wantWait(f.begin(ordinaryDB, "key"), 0)
		w := f.begin(cachedDB, "other")
		if w.MayChange(cachedDB, []byte("other")) {
			f.Error("a record may be evicted during the leases of the old term")
		}
		f.wantWait(w, lease.LeaderDuration)
	})
}

func TestWriteOfAnOrdinaryDatabaseAllocatesNothing(t *testing.T) {
	var table Table
	table.Serve(1, logTime, cached)
	key := []byte("key")
	if n := testing.AllocsPerRun(100, func() {
		w := table.NewWrite()
		w.AddRecord(ordinaryDB, key)
		w.Begin(1)
		w.End(Applied)
	}); n != 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}
