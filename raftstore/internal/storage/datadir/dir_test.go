package datadir

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A program may reopen a directory while it starts a child process, which has a copy of every descriptor until exec.
func TestCloseUnlocksDespiteCopiedDescriptor(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	d, err := Open(path)
	testutil.OK(t, err)
	copied, err := unix.FcntlInt(d.lock.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	testutil.OK(t, err)
	defer unix.Close(copied)
	d.Close()
	d, err = Open(path)
	testutil.OK(t, err)
	d.Close()
}
