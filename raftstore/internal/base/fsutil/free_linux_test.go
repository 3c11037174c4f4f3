package fsutil

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// TestSpaceIsCountedInFragments checks that space uses the fragment size as its unit, not the much larger preferred I/O
// size that a network file system reports.
func TestSpaceIsCountedInFragments(t *testing.T) {
	free, size := space(unix.Statfs_t{Bsize: 1 << 20, Frsize: 4 << 10, Blocks: 1 << 18, Bavail: 25600})
	if free != 100<<20 || size != 1<<30 {
		t.Errorf("%d of %d bytes are free", free, size)
	}
}

func TestIsUnwritable(t *testing.T) {
	for err, want := range map[error][2]bool{
		unix.ENOSPC: {true, true}, unix.EDQUOT: {true, true}, unix.EROFS: {false, true}, unix.EIO: {false, false},
	} {
		err = fmt.Errorf("write: %w", err)
		if got := [2]bool{IsDiskFull(err), IsUnwritable(err)}; got != want {
			t.Errorf("%v: %v, want %v", err, got, want)
		}
	}
}
