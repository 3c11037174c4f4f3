package batch

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltlog"
)

// With its spacers, a large entry is written to a bbolt log once, and a little more; without them several times.
func TestLargeEntriesAreWrittenOnce(t *testing.T) {
	const entries, size = 30, 4 * minPaddedBytes
	written := func(behind [][]byte) float64 {
		log, err := boltlog.Open(filepath.Join(t.TempDir(), "log"), boltlog.Options{})
		testutil.OK(t, err)
		defer log.Close()
		before := log.Stats()
		index := uint64(0)
		for range entries {
			var together []*raft.Log
			for _, data := range append([][]byte{make([]byte, size)}, behind...) {
				index++
				together = append(together, &raft.Log{Index: index, Term: 1, Data: data})
			}
			testutil.OK(t, log.StoreLogs(together))
		}
		after := log.Stats()
		return float64(after.TxStats.GetPageAlloc()-before.TxStats.GetPageAlloc()) / (entries * size)
	}
	if n := written(pagePadding(size, entry.Header{})); n > 1.3 {
		t.Errorf("with spacers %.1f times", n)
	}
	if n := written(nil); n < 3 {
		t.Errorf("without them %.1f times: are they needed?", n)
	}
}

// Spacers are entries that change nothing, and follow large entries alone.
func TestPagePadding(t *testing.T) {
	if s := pagePadding(minPaddedBytes-1, entry.Header{}); s != nil {
		t.Errorf("%d behind a small entry", len(s))
	}
	want := entry.Header{Stamp: 77, Capacity: 5, Bytes: 6, Version: 9}
	with := want
	with.Count = 3
	for _, s := range pagePadding(minPaddedBytes, with) {
		if h, ops, err := entry.ParseHeader(s); err != nil || h != want || len(ops) > 0 {
			t.Errorf("%+v, %d bytes of operations, %v; want %+v", h, len(ops), err, want)
		}
	}
}
