package raftnode

import (
	"testing"
)

// TestTail checks that, as the log grows, tail.cut retains at least the requested number of bytes and not much more.
func TestTail(t *testing.T) {
	const step, bytes = 64, 300
	log := newTail(1000)
	last, grown := uint64(1000), int64(0)
	at := map[uint64]int64{last: grown}
	for range 200 {
		last, grown = last+3, grown+17
		at[last] = grown
		log.mark(last, grown, step)
		if !log.due(last, grown, step, false) {
			continue
		}
		behind := log.cut(last, grown, bytes)
		switch {
		case behind == 0 && grown >= bytes:
			t.Fatalf("after %d bytes nothing would be trimmed", grown)
		case behind == 0:
		case grown-at[behind] < bytes || grown-at[behind] > bytes+step/2:
			t.Fatalf("%d bytes are kept, of %d wanted", grown-at[behind], bytes)
		}
		log.noteSnapshot(last, grown, behind)
	}
	if len(log.marks) > (bytes/step+2)*marksPerSnapshot {
		t.Errorf("%d marks are remembered", len(log.marks))
	}
}

// TestTailOfSmallEntries checks that the number of entries triggers snapshots and truncation even when the byte limit
// is never reached.
func TestTailOfSmallEntries(t *testing.T) {
	log, taken := newTail(0), 0
	for last := uint64(1); last < 5*logEntries; last++ {
		if log.mark(last, int64(last), 1<<40); !log.due(last, int64(last), 1<<40, false) {
			continue
		}
		behind := log.cut(last, int64(last), 1<<40)
		if last-behind > 2*logEntries {
			t.Fatalf("%d entries are kept", last-behind)
		}
		log.noteSnapshot(last, int64(last), behind)
		taken++
	}
	if taken != 4 {
		t.Errorf("%d snapshots were due", taken)
	}
}
