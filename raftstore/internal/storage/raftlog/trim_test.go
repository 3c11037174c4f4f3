package raftlog

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// openFilled returns a log with the entries from 1 to count, each with dataBytes of data.
func openFilled(t *testing.T, kind Kind, count uint64, dataBytes int) *Log {
	l, err := Open(Options{Dir: t.TempDir(), Kind: kind})
	testutil.OK(t, err)
	t.Cleanup(func() { l.Close() })
	var all []*raft.Log
	for i := range count {
		all = append(all, &raft.Log{Index: i + 1, Term: 1, Data: make([]byte, dataBytes), AppendedAt: time.Now()})
	}
	testutil.OK(t, l.StoreLogs(all))
	return l
}

func TestLimitTrim(t *testing.T) {
	const upTo, end = trimStepEntries + 10, trimStepEntries + 100
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	for _, kind := range []Kind{Bolt, WAL} {
		l := openFilled(t, kind, end, 1)
		for _, step := range []struct {
			name                string
			ctx                 context.Context
			first, last         uint64
			wantFirst, wantLast uint64
		}{
			{"a trim during a shutdown", stopped, 1, end - 1, 1, end},
			{"a trim beyond the limit", t.Context(), 1, end - 1, upTo + 1, end},
			{"a conflict during a trim", t.Context(), end - 4, end, upTo + 1, end - 5},
		} {
			testutil.OK(t, l.LimitTrim(step.ctx, upTo, func() error { return l.DeleteRange(step.first, step.last) }))
			first, last, err := l.RangeAfter(0)
			if err != nil || first != step.wantFirst || last != step.wantLast {
				t.Errorf("%v: %s leaves the entries %d to %d, %v", kind, step.name, first, last, err)
			}
		}
	}
}

func TestDiskBytesOfBoltLog(t *testing.T) {
	const count = 1000
	for _, dataBytes := range []int{30, 100, 600, 1100, 2100} {
		l := openFilled(t, Bolt, count, dataBytes)
		size, err := boltfile.End(l.disk.path)
		testutil.OK(t, err)
		if got := l.DiskBytes(count, count*int64(dataBytes)); got < size*3/4 || got > size*3/2 {
			t.Errorf("entries of %d bytes take %d bytes, but the estimate is %d", dataBytes, size, got)
		}
	}
}
