package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// valuePages returns the first page of each value that is out of line, in the order of the keys.
func valuePages(t *testing.T, m *Machine) (pages []uint64) {
	t.Helper()
	testutil.OK(t, m.db.View(func(tx *bbolt.Tx) error {
		items := tx.Bucket(sessionsBucket)
		return items.ForEachBucket(func(key []byte) error {
			pages = append(pages, uint64(items.Bucket(key).Root()))
			return nil
		})
	}))
	return pages
}

// TestExpiryPrefetchesColdValues checks that a flush requests all pages that it deletes, in few requests, but not all
// at once.
func TestExpiryPrefetchesColdValues(t *testing.T) {
	const values, perFlush = 3072, 256
	defer boltfile.AssumeCache(1)()
	m := newMachine(t, manualFlush)
	for i := 1; i <= values; i++ {
		applyNext(t, m, withOutOfLine, changeOf(partOf(wire.DoStore, fmt.Sprint(i), []byte(largeValue), time.Minute)))
		if i%perFlush == 0 {
			flush(t, m)
		}
	}
	pages := valuePages(t, m)
	requests := 0
	requestedIn := make(map[uint64]int) // For each page, this is the number of the transaction that has requested it.
	defer boltfile.ObservePrefetch(func(first, last uint64) {
		requests++
		for page := first; page <= last; page++ {
			requestedIn[page] = m.db.Stats().TxN
		}
	})()
	applyNext(t, m, entry.Header{Stamp: twoHours, Version: level.Newest})
	flush(t, m)

	steps := make(map[int]bool)
	for _, page := range pages {
		if requestedIn[page] == 0 {
			t.Fatalf("page %d was not requested", page)
		}
		steps[requestedIn[page]] = true
	}
	if len(steps) != 2 || requests > values/20 {
		t.Errorf("%d values took %d requests in %d steps", len(pages), requests, len(steps))
	}
}

// TestPrefetchRequestsLeavesFirst checks that the leaves are requested before the values to which they link. The search
// for the values would otherwise wait for one leaf at a time.
func TestPrefetchRequestsLeavesFirst(t *testing.T) {
	const values = 512
	defer boltfile.AssumeCache(1)()
	m := newMachine(t, manualFlush)
	for i := range values {
		applyNext(t, m, withOutOfLine, changeOf(partOf(wire.DoStore, fmt.Sprint(i), []byte(largeValue), time.Minute)))
	}
	flush(t, m)
	var keys [][keySize]byte
	for key := range sessionsIn(t, m.db) {
		keys = append(keys, [keySize]byte([]byte(key)))
	}
	pages := valuePages(t, m)
	var requests [][2]uint64
	defer boltfile.ObservePrefetch(func(first, last uint64) { requests = append(requests, [2]uint64{first, last}) })()
	prefetch(m.db, m.path, keys)
	if len(requests) < 2 || slices.Contains(pages, requests[0][0]) {
		t.Errorf("the requests for the pages %v do not begin with a leaf", requests)
	}
}
