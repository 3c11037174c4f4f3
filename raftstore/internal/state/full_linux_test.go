package state

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// TestFullDisk checks that changes stay readable and writable in memory while the disk is full, and are flushed once
// space is free. If the machine is closed first, the state file keeps its earlier contents.
func TestFullDisk(t *testing.T) {
	t.Run("inline", func(t *testing.T) { testFullDisk(t, at(1)) })
	t.Run("out of line", func(t *testing.T) { testFullDisk(t, withOutOfLine) })
}

func testFullDisk(t *testing.T, h entry.Header) {
	disk := testutil.SmallDisk(t, 8<<20)
	full := make(chan error, 9)
	opts := manualFlush
	opts.Full = func(err error) { full <- err }
	m := openAt(t, filepath.Join(disk, "state.db"), opts)
	data := strings.Repeat("x", 10000)
	applyNext(t, m, h, addOp("before", 1000, data))
	flush(t, m)
	free := testutil.FillDisk(t, disk, 0)
	for i := range 100 {
		applyNext(t, m, h, addOp(fmt.Sprint("id", i), 1000, data), addOp(fmt.Sprint("small", i), 1000, "data"))
	}
	flushed := make(chan error, 1)
	go func() { flushed <- m.Flush() }()
	if err := <-full; !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("Full was called with %v, want ENOSPC", err)
	}
	if _, err := m.Backup(0, 0, backup.Header{}); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("Backup returned %v, want ENOSPC", err)
	}
	size, r, err := m.Stream() // Streaming a snapshot must succeed even though the full disk blocks the pending flush.
	testutil.OK(t, err)
	if n, err := io.Copy(io.Discard, r); n != size || err != nil {
		t.Errorf("snapshot of %d bytes: read %d: %v", size, n, err)
	}
	testutil.OK(t, r.Close())
	applyNext(t, m, h, removeOp("id7"), removeOp("before"), addOp("after", 1000, data))
	for id, want := range map[string]string{"id7": "", "before": "", "id8": data, "after": data} {
		if got := get(t, m, id); got != want {
			t.Errorf("on a full disk %s has %d bytes, want %d", id, len(got), len(want))
		}
	}
	free()
	testutil.OK(t, <-flushed)
	if err := <-full; err != nil {
		t.Errorf("after freeing space, Full was called with %v, want nil", err)
	}
	flush(t, m)
	want := dump(t, m)
	testutil.FillDisk(t, disk, 0)
	for i := range 500 {
		applyNext(t, m, h, addOp(fmt.Sprint("lost", i), 1000, data))
	}
	if err := m.Close(); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("closed on a full disk: %v", err)
	}
	m = openAt(t, m.path, manualFlush)
	if got := dump(t, m); got != want {
		t.Errorf("the state differs after reopening: %d sessions", m.Len())
	}
}
