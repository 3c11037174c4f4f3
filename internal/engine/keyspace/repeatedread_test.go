package keyspace_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	// sessionCount is the number of records of newExpiringSessions.
	sessionCount = wire.MaxParts + 100
	// expiryInterval is the time between the expiries of two of those records, and also the duration of each read.
	expiryInterval = time.Millisecond
)

func sessionKey(i int) string { return fmt.Sprintf("session:%04d", i) }

// newExpiringSessions returns an engine whose store has sessionCount values of the given size. One value expires during
// each read, beginning with the last. It must be called in a bubble.
func newExpiringSessions(t *testing.T, size int) (*keyspace.Engine, *interceptedStore) {
	e, s := newInterceptedEngine(t)
	value := make([]byte, size)
	for i := range sessionCount {
		n, ttl := name(sessionKey(i)), time.Duration(sessionCount-i)*expiryInterval
		_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: n.DB, Key: []byte(n.Key),
			Record: wire.Record{Value: value, Timeout: ttl}}})
		testutil.OK(t, err)
	}
	s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
		defer time.Sleep(expiryInterval)
		return s.Wide.Read(ctx, names, how)
	}
	return e, s
}

func sessionNames() (all []store.Name) {
	for i := range sessionCount {
		all = append(all, name(sessionKey(i)))
	}
	return all
}

// liveKeys returns the keys of the named records that exist. read is Tx.Get or Tx.Look.
func liveKeys(read func(store.Name) (*wire.Record, error), names []store.Name) (live []string, err error) {
	for _, n := range names {
		r, err := read(n)
		if err != nil {
			return nil, err
		}
		if r != nil {
			live = append(live, n.Key)
		}
	}
	return live, nil
}

// wantEarlyInstant checks that live lists the sessions of one instant, at which most had not expired yet.
func wantEarlyInstant(t *testing.T, live []string) {
	t.Helper()
	if len(live) < sessionCount/2 {
		t.Fatalf("the transaction finished only when %d of %d sessions were left", len(live), sessionCount)
	}
	for i, key := range live {
		if key != sessionKey(i) {
			t.Fatalf("got %s, but not %s, which expires later", key, sessionKey(i))
		}
	}
}

// TestLongReaderFinishesWhileRecordsExpire runs transactions that need several reads, although one of their records
// expires during each read.
func TestLongReaderFinishesWhileRecordsExpire(t *testing.T) {
	const small, large = 1, 4 * store.MaxRead / wire.MaxParts
	all := sessionNames()
	look := func(tx *keyspace.Tx) ([]string, error) { return liveKeys(tx.Look, all) }
	getAll := func(tx *keyspace.Tx) ([]string, error) { return liveKeys(tx.Get, all) }
	for title, c := range map[string]struct {
		size     int
		declared []store.Name
		run      func(tx *keyspace.Tx) (live []string, err error)
	}{
		"discovered records":    {small, nil, look},
		"discovered values":     {large, nil, getAll},
		"declared large values": {large, all, getAll},
		"a prefetch": {small, nil, func(tx *keyspace.Tx) ([]string, error) {
			for chunk := range slices.Chunk(all, wire.MaxParts) {
				if err := tx.Fetch(chunk, true); err != nil {
					return nil, err
				}
			}
			return getAll(tx)
		}},
	} {
		testutil.RunBubble(t, title, func(t *testing.T) {
			e, _ := newExpiringSessions(t, c.size)
			var live []string
			testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: c.declared, Run: func(tx *keyspace.Tx) (err error) {
				live, err = c.run(tx)
				return err
			}}))
			wantEarlyInstant(t, live)
		})
	}
}

// TestRetryPrefetchesNoFurtherValues imitates a script, whose retries prefetch the values of all its keys.
func TestRetryPrefetchesNoFurtherValues(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newExpiringSessions(t, 1)
		all, read, hasFinishedRun := sessionNames(), s.read, false
		s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
			if how&store.Values != 0 {
				t.Errorf("%d values were read", len(names))
			}
			return read(ctx, names, how)
		}
		testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Run: func(tx *keyspace.Tx) error {
			if hasFinishedRun {
				testutil.OK(t, tx.Fetch(all, true))
			}
			live, err := liveKeys(tx.Look, all)
			hasFinishedRun = len(live) > sessionCount/2
			return err
		}}))
	})
}

// TestScanAfterRepeatedRead checks that a scan agrees with the records, although some expire before the scan.
func TestScanAfterRepeatedRead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newExpiringSessions(t, 1)
		var listed, live []string
		created := false
		testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Run: func(tx *keyspace.Tx) (err error) {
			if len(live) > sessionCount/2 && !created { // This key must not be listed beside the repeated read.
				created = true
				put(t, s, sessionKey(sessionCount-1), "new")
			}
			listed = nil
			for cursor, isFirst := uint64(0), true; isFirst || cursor != 0; isFirst = false {
				var found []store.Found
				if found, cursor, err = tx.Scan(name("").DB, cursor, sessionCount/3, "session:"); err != nil {
					return err
				}
				for _, f := range found {
					listed = append(listed, f.Key)
				}
			}
			live, err = liveKeys(tx.Look, sessionNames())
			return err
		}}))
		slices.Sort(listed)
		if !slices.Equal(listed, live) {
			t.Errorf("the scan has %d keys, but %d exist", len(listed), len(live))
		}
		wantEarlyInstant(t, slices.DeleteFunc(live, func(key string) bool { return key == sessionKey(sessionCount-1) }))
	})
}

// TestLongReaderOfGrowingIndex reads the sessions and the newest login, while a client keeps logging in.
func TestLongReaderOfGrowingIndex(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newExpiringSessions(t, 1)
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				put(t, s, "newest", "login:"+strconv.Itoa(i))
				time.Sleep(expiryInterval / 4)
			}
		})
		var live []string
		testutil.OK(t, e.Do(ctx, &keyspace.Txn{Run: func(tx *keyspace.Tx) error {
			newest, err := get(tx, "newest")
			if err == nil {
				_, err = get(tx, newest)
			}
			if err == nil {
				live, err = liveKeys(tx.Look, sessionNames())
			}
			return err
		}}))
		wantEarlyInstant(t, live)
	})
}

// TestRepeatedReadMixesNoInstants changes a value and another record between the versions and the values of a repeated
// read.
func TestRepeatedReadMixesNoInstants(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newExpiringSessions(t, 1)
		put(t, s, "value", "old")
		read, hasFinishedRun := s.read, false
		s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
			if hasFinishedRun && how&store.Values != 0 && stored(t, s.Wide, "value") == "old" {
				put(t, s, "marker", "")
				put(t, s, "value", "new")
			}
			return read(ctx, names, how)
		}
		var value string
		var live []string
		testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Run: func(tx *keyspace.Tx) (err error) {
			if value, err = get(tx, "value"); err == nil {
				live, err = liveKeys(tx.Look, append(names("marker"), sessionNames()...))
			}
			hasFinishedRun = len(live) > sessionCount/2
			return err
		}}))
		if value != "new" || live[0] != "marker" {
			t.Errorf("got the value %q and the first key %q, want both changes", value, live[0])
		}
	})
}

// TestRepeatedReadLeavesMemoryForNeededValues retries a transaction that declares more values than fit in memory.
func TestRepeatedReadLeavesMemoryForNeededValues(t *testing.T) {
	e, s := newInterceptedEngine(t)
	all, value := sessionNames()[:70], string(make([]byte, store.MaxRead/2))
	for _, n := range all {
		put(t, s, n.Key, value)
	}
	runs := 0
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: all, Run: func(tx *keyspace.Tx) error {
		last := all[len(all)-1].Key
		if runs++; runs == 1 {
			put(t, s, last, value)
		}
		_, err := get(tx, last)
		return err
	}}))
}
