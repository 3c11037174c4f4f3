package raftlog

import (
	"testing"
	"time"
)

// A process that is suspended for long while it writes finds, when it goes on, a write that began long ago. That is no
// sign of a hung disk.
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
