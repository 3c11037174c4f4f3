package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// TestUnreadableBlock checks that an unreadable block of the state file affects only the sessions stored in it, and
// that operations on the whole file report its offset. The test truncates the file, which looks like a read error
// through mmap.
func TestUnreadableBlock(t *testing.T) {
	testutil.NeedsLinux(t, "the file offset of a faulting address")
	failed := make(chan error, 1)
	opts := manualFlush
	opts.Failed = func(err error) { failed <- err }
	m := newMachine(t, opts)
	data := strings.Repeat("x", 10000)
	const sessions = 100
	for i := range sessions {
		applyNext(t, m, at(1), addOp(fmt.Sprint("id", i), 1000+uint64(i), data))
	}
	flush(t, m)
	whole, err := os.ReadFile(m.path)
	testutil.OK(t, err)
	cut := int64(strings.LastIndex(string(whole), "id40")) &^ 4095
	testutil.OK(t, os.Truncate(m.path, cut))

	names := func(what string, err error) {
		t.Helper()
		var block *boltfile.UnreadableError
		if !errors.As(err, &block) || !errors.Is(err, boltfile.ErrDamaged) || !strings.Contains(err.Error(), m.path) {
			t.Errorf("%s: %v", what, err)
		} else if block.At < cut || block.At >= int64(len(whole)) {
			t.Errorf("%s: byte %d can't be read, and the file ends at %d", what, block.At, cut)
		}
	}
	m.cache.clear()
	read := 0
	for i := range sessions {
		d, ok, err := m.Get(Sessions, fmt.Append(nil, "id", i), 1)
		if err == nil && ok && string(d.Bytes) == data {
			read++
			continue
		}
		names(fmt.Sprint("session ", i), err)
	}
	if read < sessions/4 || read == sessions {
		t.Errorf("%d of %d sessions are read", read, sessions)
	}
	r, err := m.Backup(0, 0, backup.Header{})
	testutil.OK(t, err)
	_, err = io.Copy(io.Discard, r)
	names("a backup", err)
	testutil.OK(t, r.Close())
	_, _, err = m.Compact(context.Background())
	names("to compact the file", err)

	// Removing the sessions must make the flush fail, because a delete also reads the unreadable block.
	for i := range sessions {
		applyNext(t, m, at(1), removeOp(fmt.Sprint("id", i)))
	}
	err = m.Flush()
	names("to write the file", err)
	if again := m.Flush(); !errors.Is(again, err) {
		t.Errorf("second Flush: got %v, want %v", again, err)
	}
}
