package state

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

func TestShorterTailNeedsEmptierFile(t *testing.T) {
	for _, c := range []struct {
		tailPercent, usedPercent int64
		want                     bool
	}{
		{100, 100, false}, {90, 80, false}, {90, 85, true}, {50, 24, false}, {50, 26, true},
		{0, 2, true}, {0, 1, false}, {-200, 50, true},
	} {
		usage := boltfile.Usage{Used: c.usedPercent, Free: 100 - c.usedPercent}
		if got := isTailTooShort(c.tailPercent, 100, usage); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// TestUnflushedValuesTakeTheTail checks that a burst of large values is noticed before its flush can fail.
func TestUnflushedValuesTakeTheTail(t *testing.T) {
	m := newMachine(t, manualFlush)
	tail := int64(50 * pageSize)
	expect := func(when string, want bool) {
		t.Helper()
		if got := m.MayBeScattered(tail-boltfile.Preallocated(m.path), tail); got != want {
			t.Errorf("%s: got %t", when, got)
		}
	}
	storeRecords(t, m, 1, 100, pageSize/2)
	expect("with unflushed values that fit any page", false)
	large := partOf(wire.DoStore, "large", make([]byte, tail), 0)
	applyNext(t, m, withOutOfLine, changeOf(large))
	expect("with an unflushed large value", true)
	applyNext(t, m, withOutOfLine, changeOf(large))
	large.Value, large.KeepExpiry, large.Reseal = make([]byte, tail+1), true, true
	applyNext(t, m, withOutOfLine, changeOf(large))
	flush(t, m)
	if n := m.backlog.multiPageBytes; n != 0 {
		t.Errorf("after the flush, %d bytes count as unflushed", n)
	}
	m.setDiskFull(unix.ENOSPC)
	expect("while a flush fails", true)
}

// TestUnflushedValuesTakeRoom checks that Preallocate allows for unflushed values of any size.
func TestUnflushedValuesTakeRoom(t *testing.T) {
	const values = 100
	m := newMachine(t, manualFlush)
	before, _ := m.Preallocate(0)
	storeRecords(t, m, 1, values, pageSize/4)
	after, _ := m.Preallocate(0)
	if want := int64(flushAmplification * values * pageSize / 4); before-after < want {
		t.Errorf("the values take %d bytes of room, want at least %d", before-after, want)
	}
}
