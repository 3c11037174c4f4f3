package state

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
)

func TestStreamCost(t *testing.T) {
	const reserve = 256
	for name, c := range map[string]struct {
		cost streamCost
		free int64
		want bool
	}{
		"ample space":                   {streamCost{pinned: 900, grown: 900, inUse: 50}, 1000, false},
		"near the reserve":              {streamCost{pinned: 100, grown: 100, inUse: 500}, 300, true},
		"fast, on a nearly full disk":   {streamCost{pinned: 60, grown: 60, inUse: 500}, 200, false},
		"fast, on a full disk":          {streamCost{pinned: 10, grown: 10, inUse: 500}, 0, false},
		"slow, on a full disk":          {streamCost{pinned: 20, grown: 20, inUse: 500}, 0, true},
		"free pages":                    {streamCost{pinned: 300, reusable: 100, inUse: 500}, 200, false},
		"fragmented free pages":         {streamCost{pinned: 300, reusable: 100, grown: 40, inUse: 500}, 200, true},
		"no room left for compaction":   {streamCost{pinned: 600, grown: 600, inUse: 500}, 800, true},
		"a retry that adds less growth": {streamCost{pinned: 700, grown: 100, inUse: 500}, 700, false},
	} {
		if got := c.cost.isTooHigh(c.free, reserve); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyTheSlowReaderIsAborted(t *testing.T) {
	const reserve = 256 << 10
	for name, open := range map[string]func(*Machine) (io.ReadCloser, error){
		"backup": func(m *Machine) (io.ReadCloser, error) { return m.Backup(0, 0, backup.Header{}) },
		"salvage": func(m *Machine) (io.ReadCloser, error) {
			return m.Salvage(0, 0, backup.Header{}, new(atomic.Uint64))
		},
		"snapshot": func(m *Machine) (io.ReadCloser, error) {
			_, r, err := m.Stream()
			return r, err
		},
	} {
		test := func(t *testing.T) {
			m := newMachine(t, manualFlush)
			slow, err := open(m)
			testutil.OK(t, err)
			for i := range 20 {
				applyNext(t, m, at(1), addOp(fmt.Sprint("id", i), 1000, strings.Repeat("x", 10000)))
				flush(t, m)
			}
			fast, err := open(m)
			testutil.OK(t, err)
			aborted := m.AbortSlowReaders(reserve, reserve)
			if len(aborted) != 1 {
				t.Fatalf("aborted %v, want one reader", aborted)
			}
			<-slow.(*stream).done // The transaction ends although nobody reads.
			if _, err := io.Copy(io.Discard, slow); err != aborted[0] {
				t.Errorf("the slow reader got %v", err)
			}
			testutil.OK(t, slow.Close())
			time.Sleep(2 * abortWarningTime)
			if got := m.AbortWarnings(); len(got) != 1 {
				t.Errorf("during the retry, the warnings are %q", got)
			}
			_, err = io.Copy(io.Discard, fast)
			testutil.OK(t, err)
			if got := m.AbortWarnings(); got != nil || m.Damage() != nil {
				t.Errorf("in the end, the warnings are %q, and the damage is %v", got, m.Damage())
			}
		}
		t.Run(name, func(t *testing.T) { testutil.SerialBubble(t, test) })
	}
}
