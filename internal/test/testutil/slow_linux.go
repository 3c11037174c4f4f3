package testutil

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// These are the ioctl numbers FIFREEZE, which blocks all writes to a file system, and FITHAW, which unblocks them.
const (
	fiFreeze = 0xC0045877
	fiThaw   = 0xC0045878
)

// SlowDisk mounts a file system of size bytes until the test ends. It returns the mount point and a switch. While the
// switch is true, the file system is frozen repeatedly, each time blocking writes for up to the given duration.
// SlowDisk calls [Missing] if it cannot mount the file system.
func SlowDisk(t testing.TB, size int64, wait time.Duration) (dir string, slow *atomic.Bool) {
	t.Helper()
	Needs(t, "mkfs.ext4", "mount")
	image := filepath.Join(t.TempDir(), "image")
	dir = t.TempDir()
	OK(t, os.WriteFile(image, nil, 0o600))
	OK(t, os.Truncate(image, size))
	for _, command := range [][]string{{"mkfs.ext4", "-q", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			Missing(t, "this test needs a file system that it can freeze: %q: %v\n%s", command, err, out)
		}
	}
	f, err := os.Open(dir)
	OK(t, err)
	slow = new(atomic.Bool)
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			if slow.Load() && unix.IoctlSetInt(int(f.Fd()), fiFreeze, 0) == nil {
				time.Sleep(wait)
				if err := unix.IoctlSetInt(int(f.Fd()), fiThaw, 0); err != nil {
					panic(fmt.Sprint("cannot thaw the file system: ", err))
				}
			}
			select {
			case <-stop:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	t.Cleanup(func() {
		close(stop)
		<-done
		f.Close()
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir, slow
}
