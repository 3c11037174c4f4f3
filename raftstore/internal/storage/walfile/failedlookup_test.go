//go:build linux && amd64

package walfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

// raft-wal deletes the segments that wal-meta.db does not list.
func TestFailedLookupDoesNotHideSegments(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, 1000, 1002)
	closeLog(t, l)
	testutil.OK(t, os.Remove(filepath.Join(dir, "wal-meta.db")))
	syscallfault.FailEachLookup(t, dir, func() {
		if l, err := Open(dir, Options{segment: testSegmentSize}); err == nil {
			t.Error("a log without its metadata was opened as an empty log")
			l.Close()
		}
	})
}
