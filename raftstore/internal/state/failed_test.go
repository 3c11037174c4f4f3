package state

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// checkReadsFail checks that Get and Have fail with want, and return no data, for each of ids.
func checkReadsFail(t *testing.T, m *Machine, want error, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if data, there, err := m.Get(Sessions, []byte(id), 0); !errors.Is(err, want) || there || data.Bytes != nil {
			t.Errorf("get %s: %q, %v, %v; want %v", id, data.Bytes, there, err, want)
		}
		if _, there, err := m.Have(Sessions, []byte(id), 0); !errors.Is(err, want) || there {
			t.Errorf("have %s: %v, %v; want %v", id, there, err, want)
		}
	}
}

func TestNoReadsAfterClose(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1), addOp("a", 1000, "data"))
	testutil.OK(t, m.Close())
	checkReadsFail(t, m, ErrClosed, "a", "none")
}

// TestNoReadsOfAHalfAppliedEntry checks that the effects of a malformed, partly applied log entry are never visible to
// reads, either before or after a restart.
func TestNoReadsOfAHalfAppliedEntry(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1), addOp("on disk", 1000, "data"))
	flush(t, m)
	applyNext(t, m, at(1), addOp("in memory", 1000, "data"))
	bad := encode(at(1), removeOp("on disk"), removeOp("in memory"), addOp("new", 1000, "data"))
	bad = bad[:len(bad)-1]
	entry.PutHeader(bad, entry.Header{Stamp: 1, Count: 3})
	if _, err := m.Apply(3, 1, bad); !errors.Is(err, entry.ErrFormat) {
		t.Fatalf("applied: %v", err)
	}
	checkReadsFail(t, m, entry.ErrFormat, "on disk", "in memory", "new", "none")
	m = reopen(t, m)
	if get(t, m, "on disk") != "data" || m.Len() != 1 {
		t.Errorf("the file has %d sessions", m.Len())
	}
}
