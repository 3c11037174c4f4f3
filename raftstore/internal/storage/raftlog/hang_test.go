package raftlog

import (
	"testing"
	"time"
)

// TestSuspendedWhileWriting checks that a write is not treated as hung merely because it started long ago, as happens
// when the process is suspended and resumed.
func TestSuspendedWhileWriting(t *testing.T) {
	var h hangDetector
	long := time.Now().Add(-time.Hour)
	for range watchTicks {
		if h.observe(&long) {
			t.Fatal("a write that was hardly looked at counts as hung")
		}
	}
	if !h.observe(&long) {
		t.Error("a write that does not end does not count as hung")
	}
	for range 10 * watchTicks {
		if next := long; h.observe(&next) || h.observe(nil) {
			t.Fatal("writes that end count as hung")
		}
	}
}
