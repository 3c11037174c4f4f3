package fsutil

import (
	"os"

	"golang.org/x/sys/unix"
)

// Space is the number of bytes that can still be written to the file system of a directory, and the number of all that
// it can hold.
func Space(dir string) (free, size int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, err
	}
	free, size = space(st)
	return free, size, nil
}

// space counts in fragments, as statvfs has it. Bsize is the best size of a transfer, which on network file systems is
// far more.
func space(st unix.Statfs_t) (free, size int64) {
	unit := int64(st.Frsize)
	if unit == 0 {
		unit = int64(st.Bsize)
	}
	return int64(st.Bavail) * unit, int64(st.Blocks) * unit
}

// Allocate sets room on the disk aside for a part of a file, which may be behind its end: it can then be written
// however full the disk is. The file's size stays as it is. File systems that write everything to a new place can't
// promise that.
func Allocate(f *os.File, from, bytes int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, bytes)
}

// Allocated is the number of bytes that a file takes up on the disk.
func Allocated(f *os.File) (int64, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0, err
	}
	return st.Blocks * 512, nil
}

// Forget has the kernel forget what it has in memory of a file from a page's beginning on, unless it is still to be
// written. After a write to allocated blocks has failed, ext4 takes them for written: what is written there again, and
// synced without an error, is zeros after a restart of the machine. That does not happen to pages that the kernel has
// forgotten.
func DropPageCache(path string, from int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), from, 0, unix.FADV_DONTNEED)
}

// exchange has two files take each other's name.
func exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}
