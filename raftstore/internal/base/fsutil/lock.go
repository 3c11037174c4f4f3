package fsutil

import (
	"os"

	"golang.org/x/sys/unix"
)

// A Flocked is a file that this process may have locked with flock(2).
type Flocked struct{ *os.File }

// Close releases the lock and closes the file. Closing alone is not enough: a child process that is being started has a
// copy of the descriptor until it calls exec, and that copy would keep the lock.
func (f Flocked) Close() error {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Flock(int(fd), unix.LOCK_UN) })
	}
	return f.File.Close()
}
