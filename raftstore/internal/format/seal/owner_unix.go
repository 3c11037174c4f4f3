//go:build unix

package seal

import (
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// copyOwner gives file f the same owner as the other file. This lets the server read its key file after an
// administrator has rewritten it.
func copyOwner(f, as *os.File) error {
	fi, err := as.Stat()
	if err != nil {
		return err
	}
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok || int(st.Uid) == os.Geteuid() {
		return nil
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// isReadOnly reports whether the key file fi belongs to root while this process does not. That is how Kubernetes mounts
// a Secret. The process reads such a file through its group, and never rewrites it.
func isReadOnly(fi os.FileInfo) bool {
	st, ok := fi.Sys().(*syscall.Stat_t)
	return ok && st.Uid == 0 && os.Geteuid() != 0
}

// lock takes an exclusive lock that keeps other processes from changing the key file at path. It locks the directory,
// because the file itself gets replaced.
func lock(path string) (unlock func(), err error) {
	d, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(d.Fd()), unix.LOCK_EX); err != nil {
		d.Close()
		return nil, err
	}
	return func() { d.Close() }, nil
}
