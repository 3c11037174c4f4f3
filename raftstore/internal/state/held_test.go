package state

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/sysmem"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

func TestHeldMemoryIncludesStagedItems(t *testing.T) {
	const valueBytes = 100_000
	m := newMachine(t, manualFlush)
	wantHeld := func(what string, least, most int64) {
		t.Helper()
		if got := m.held.Load(); got < least || got > most {
			t.Errorf("%s: got %d bytes, want %d to %d", what, got, least, most)
		}
	}
	piece := newTestPiece()
	stage := piece.stage(partOf(wire.DoStore, "page", make([]byte, valueBytes), time.Hour))
	wantStatus(t, m, newestHeader, stage, wire.OK)
	wantHeld("a piece", pieceCopies*valueBytes, pieceCopies*valueBytes+1000)
	m = reopen(t, m)
	wantHeld("a piece after a restart", pieceCopies*valueBytes, pieceCopies*valueBytes+1000)
	if _, pieces := m.PieceDemand([]entry.Op{stage}); pieces < 2*pieceCopies*valueBytes {
		t.Errorf("a second piece: got a demand of %d bytes, want that of both pieces", pieces)
	}
	apply := changeOf(piece.apply(m))
	if _, pieces := m.PieceDemand([]entry.Op{apply}); pieces != 0 {
		t.Errorf("the final commit: got a demand of %d bytes, want none", pieces)
	}
	wantStatus(t, m, newestHeader, apply, wire.OK)
	wantHeld("one key", keymemory.PerKey, keymemory.PerKey)

	restored := backup.Record{State: true, Expiry: never, ID: []byte("login"), Data: []byte("in")}
	applyNext(t, m, newestHeader, stageOp("restore"), stageOp("restore", restored))
	wantHeld("one key and a restore", 2*keymemory.PerKey, 2*keymemory.PerKey)
}

// TestBuffersYieldToKeys fills the last spare memory with long keys, and then frees it again.
func TestBuffersYieldToKeys(t *testing.T) {
	const spare, keys = minSpareBytes + 400_000, 100
	o := manualFlush
	o.HardLimit = (keymemory.Caches + spare) / 9 * 10
	m := newMachine(t, o)
	m.stats.usage.Used = o.HardLimit // The flushes of a small file have no limit.
	sizes := func() [3]int { return [3]int{m.holdBytes(), m.cache.maxBytes, m.maxChanges()} }
	before := sizes()
	for n := range keys {
		applyNext(t, m, newestHeader, changeOf(partOf(wire.DoStore, fmt.Sprintf("%04000d", n), []byte("v"), 0)))
	}
	want := [3]int{minSpareBytes / 4, minSpareBytes / 4, minSpareBytes / 2 / pageSize}
	if got := sizes(); got != want || before == want {
		t.Errorf("got the sizes %d with the keys and %d without, want %d and more", got, before, want)
	}
	applyNext(t, m, newestHeader, clearOp(entry.ClearRecords))
	if got := sizes(); got != before {
		t.Errorf("got the sizes %d after a flush of all keys, want %d", got, before)
	}
}

// TestApplyWaitsSoonerOnAFullNode checks that the unflushed data shrink with the spare memory.
func TestApplyWaitsSoonerOnAFullNode(t *testing.T) {
	for hardLimit, want := range map[int64]bool{1: true, 1 << 30: false} {
		m := newMachine(t, Options{FlushInterval: time.Hour, FlushBytes: math.MaxInt, HardLimit: hardLimit})
		applyNext(t, m, newestHeader, changeOf(partOf(wire.DoStore, "a", make([]byte, 3<<20), 0)),
			changeOf(partOf(wire.DoStore, "b", make([]byte, 3<<20), 0)))
		if got := m.mustFlush(encode(newestHeader)); got != want {
			t.Errorf("with a limit of %d bytes: mustFlush = %t, want %t", hardLimit, got, want)
		}
	}
}

func TestLargeEntriesWaitForTheCollector(t *testing.T) {
	m := newMachine(t, manualFlush)
	for size, want := range map[int]int{1000: 0, sysmem.LargeBytes / 2: 1} {
		got := testutil.Collections(1, func() {
			applyNext(t, m, newestHeader, changeOf(partOf(wire.DoStore, "page", make([]byte, size), 0)))
		})
		if got != want {
			t.Errorf("%d bytes: got %d collections, want %d", size, got, want)
		}
	}
}

// TestFeedShrinksOnAFullNode checks that the change feed yields its memory, but still holds two large messages.
func TestFeedShrinksOnAFullNode(t *testing.T) {
	o := manualFlush
	o.HardLimit = 1
	m := newMachine(t, o)
	publish := func(count, size int) {
		for range count {
			applyNext(t, m, newestHeader, changeOf(partOf(wire.DoPublish, "news", make([]byte, size), 0)))
		}
	}
	publish(50, 100_000)
	if got := m.feed.Stats().Bytes; got > 3<<20+200_000 {
		t.Errorf("the feed takes %d bytes, want about 3 MiB", got)
	}
	publish(2, 4_000_000)
	if got := m.feed.Stats().Bytes; got < 8_000_000 {
		t.Errorf("the feed takes %d bytes, want both large messages", got)
	}
}
