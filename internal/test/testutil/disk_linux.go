package testutil

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// SmallDisk mounts a tmpfs of size bytes until the test ends, and returns its directory. It calls [Missing] if the
// user may not mount file systems.
func SmallDisk(t testing.TB, size int) string {
	t.Helper()
	dir := t.TempDir()
	err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("mode=700,size=", size))
	if errors.Is(err, unix.EPERM) {
		Missing(t, "this test needs a small file system, and only root can mount one")
	}
	OK(t, err)
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// FillDisk creates a file that fills the file system of dir, except for leave bytes. The returned function deletes the
// file.
func FillDisk(t testing.TB, dir string, leave int64) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "filler")
	f, err := os.Create(path)
	OK(t, err)
	defer f.Close()
	var st unix.Statfs_t
	OK(t, unix.Statfs(dir, &st))
	if size := int64(st.Bavail)*int64(st.Bsize) - leave; size > 0 {
		err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	}
	// The size from statfs may be slightly off, so Fallocate alone may leave a few blocks free. To leave none, keep
	// writing until the disk is full.
	if leave == 0 {
		_, err = f.Seek(0, io.SeekEnd)
		for zeros := make([]byte, 64<<10); err == nil; {
			_, err = f.Write(zeros)
		}
	}
	if err != nil && !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	return func() { OK(t, os.Remove(path)) }
}
