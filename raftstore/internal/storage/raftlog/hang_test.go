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
			t.Fatal("write reported as hung before watchTicks ticks")
		}
	}
	if !h.observe(&long) {
		t.Error("write not reported as hung after watchTicks ticks")
	}
	for range 10 * watchTicks {
		if next := long; h.observe(&next) || h.observe(nil) {
			t.Fatal("completed write reported as hung")
		}
	}
}
