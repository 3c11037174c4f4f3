package lincheck

import (
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

func TestLongHistories(t *testing.T) {
	for _, n := range []int{257, 2000} {
		var reads []Op
		for i := range time.Duration(n) {
			reads = append(reads, Op{Kind: wire.OpGet, Value: 7, OK: true, Call: 10 + 2*i, Ret: 11 + 2*i})
		}
		if got := Verdict(reads, 0, 0); got != NotLinearizable {
			t.Errorf("%d reads of a value that was never written: verdict %q", n, got)
		}
		ops := append(reads, Op{Kind: wire.OpAdd, Value: 7, OK: true, Timeout: Forever, Ret: 1})
		if got := Verdict(ops, 0, 0); got != OK {
			t.Errorf("%d reads of a value that was written: verdict %q", n, got)
		}
		ops[n-1].OK = false
		if got := Verdict(ops, 0, 0); got != "session lost" {
			t.Errorf("the last of %d reads misses the value: verdict %q", n, got)
		}
	}
}

// TestManyUnknownOutcomes checks that writes that timed out do not exhaust the search's step limit. Otherwise a cluster
// with faults could not be checked.
func TestManyUnknownOutcomes(t *testing.T) {
	var ops []Op
	for i := range time.Duration(60) {
		ops = append(ops, Op{Kind: codec.OpStore, Value: 100 + uint64(i), Unknown: true, Timeout: Forever, Call: 4 * i},
			Op{Kind: codec.OpStore, Value: uint64(i), OK: true, Timeout: Forever, Call: 4*i + 1, Ret: 4*i + 2})
	}
	ops = append(ops, Op{Kind: wire.OpGet, Value: 58, OK: true, Call: 1000, Ret: 1001})
	if got := Verdict(ops, 0, 0); got != "stale read" {
		t.Errorf("verdict %q, want a stale read", got)
	}
}

func TestStepLimit(t *testing.T) {
	// The model rejects the last operation in every state. The search can discover that only by trying every subset of
	// the 40 concurrent operations before it, which exceeds the step limit.
	calls := append(slices.Repeat([]Span{{0, 1}}, 40), Span{2, 3})
	got := searchWithin(10_000, calls, 0, func(s, i int) []int {
		if i == 40 {
			return nil
		}
		return []int{s}
	})
	if got != Unknown {
		t.Errorf("verdict %q, want %q", got, Unknown)
	}
}

func TestTally(t *testing.T) {
	var tally Tally
	for range 98 {
		if tally.Count(OK) {
			t.Fatal("a pass counts as a violation")
		}
	}
	if !tally.Count("stale read") || tally.Count(Unknown) {
		t.Error("a stale read must be a violation, and an unknown verdict must not")
	}
	if err := tally.Err(); err != nil {
		t.Errorf("1 unknown verdict of 100: %v", err)
	}
	tally.Count(Unknown)
	if tally.Err() == nil || tally.String() != "101 histories checked, 2 unknown" {
		t.Errorf("%v: error %v", &tally, tally.Err())
	}
}
