// Package fsutil provides file system helpers: atomic, crash-safe file replacement, free space queries,
// preallocation and the release of locks.
package fsutil

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// NewSuffix is appended to a file's name to name the temporary file of Replace and ReplaceReusingBlocks.
const NewSuffix = ".new"

// SyncDir fsyncs a directory, so that earlier file creations and renames in it survive a crash.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// WriteAt writes data to an existing file at the given offset, and fsyncs the file.
func WriteAt(path string, data []byte, at int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, at)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Copy copies the file at from to a file at to with mode 0600, and fsyncs the copy.
func Copy(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	f, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, source); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Remove removes a file. It returns nil if the file does not exist.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Replace atomically replaces a small file with data, using mode 0600. A crash leaves either the old or the new file
// intact. The new file keeps the old file's owner, because root may be working on another user's files.
func Replace(path string, data []byte) error {
	tmp := path + NewSuffix
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	// Change the owner first, so that a failed write does not leave a temporary file owned by root.
	if err = chownLike(f, path); err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(tmp, path)
	}
	if err == nil {
		err = SyncDir(filepath.Dir(path))
	}
	return err
}

// ReplaceReusingBlocks is like Replace, but also works on a full disk. It keeps the previous file under the suffix
// .new, and the next call overwrites that file's blocks instead of allocating new blocks.
func ReplaceReusingBlocks(path string, data []byte) error {
	tmp := path + NewSuffix
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = chownLike(f, path); err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Truncate(int64(len(data)))
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	// Fall back to a rename if the atomic swap fails: path may not exist yet, or the file system may not support swaps.
	if exchange(tmp, path) != nil {
		if err := os.Rename(tmp, path); err != nil {
			return err
		}
		_ = os.WriteFile(tmp, data, 0o600)
	}
	return SyncDir(filepath.Dir(path))
}

// chownLike gives f the owner and group of the file named like. It does nothing if that file does not exist or the
// process is not root.
func chownLike(f *os.File, like string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var st unix.Stat_t
	switch err := unix.Stat(like, &st); {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return &os.PathError{Op: "stat", Path: like, Err: err}
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// Exists reports whether path exists. It does not follow symbolic links.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// SameFileSystem reports whether the files at the paths a and b are on one file system.
func SameFileSystem(a, b string) (bool, error) {
	var first, second unix.Stat_t
	err := errors.Join(unix.Stat(a, &first), unix.Stat(b, &second))
	return err == nil && first.Dev == second.Dev, err
}

// IsDiskFull reports whether err means that the disk is full or a disk quota is exceeded.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// IsUnwritable reports whether err means that writes fail now but may succeed later, because the disk is full or was
// remounted read-only.
func IsUnwritable(err error) bool { return IsDiskFull(err) || errors.Is(err, unix.EROFS) }

// Free returns the free space, in bytes, of the file system that holds dir.
func Free(dir string) (int64, error) {
	free, _, err := Space(dir)
	return free, err
}
