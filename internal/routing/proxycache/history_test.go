package proxycache

import (
	"testing"

	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
)

// servePages reads a record, and then changes it, once per page. It returns the numbers of hits and recalls.
func (f *fixture) servePages(pages, readsPerPage int) (hits, recalls int) {
	r := readOf(true, "key")
	for range pages {
		for range readsPerPage {
			if result, _ := f.read(r); result == hit {
				hits++
			}
		}
		if f.Peek(r, make([]wire.Record, 1)) {
			f.renew(lease.IDOf(db, "key"))
			recalls++
		}
		f.records["key"] = wire.Record{Version: f.records["key"].Version + 1}
	}
	return hits, recalls
}

// A page reads its session once or twice, and the counter of Laravel's rate limiter two or three times.
func TestOftenWrittenRecordIsNotCached(t *testing.T) {
	for reads := 1; reads < writeCost; reads++ {
		f := newFixture(t)
		f.servePages(5, reads)
		if _, recalls := f.servePages(100, reads); recalls != 0 {
			t.Errorf("with %d reads per write, 100 writes have needed %d recalls", reads, recalls)
		}
		f.want(readOf(true, "key"), WrittenOften)
	}
}

func TestRarelyWrittenRecordMissesOncePerChange(t *testing.T) {
	f := newFixture(t)
	f.servePages(1000, 1) // The record's past must not count for long.
	f.servePages(5, 10)
	if hits, _ := f.servePages(100, 10); hits != 900 {
		t.Errorf("got %d hits, want 900", hits)
	}
}
