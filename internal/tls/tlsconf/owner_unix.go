//go:build unix

package tlsconf

import (
	"io/fs"
	"os"
	"syscall"
)

// owner returns the user ID of the file's owner. known is false if fi does not contain it.
func owner(fi fs.FileInfo) (uid int, known bool) {
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(st.Uid), true
}

// keepOwner gives f the owner and group of old, the file that f replaces, if this process runs as root. Root can
// therefore renew a certificate without making it unreadable to the server's user.
func keepOwner(f *os.File, old fs.FileInfo) error {
	st, ok := old.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// inode returns the file's inode number, which changes when the file is replaced, or 0 if it is unknown.
func inode(fi fs.FileInfo) uint64 {
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Ino)
	}
	return 0
}
