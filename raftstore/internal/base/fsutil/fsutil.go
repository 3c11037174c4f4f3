// Package fsutil has functions for replacing files so that a crash leaves the old file or the new one.
package fsutil

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// SyncDir syncs a directory, so that a crash leaves its files with the names that they have now.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// WriteAt writes to a part of a file that is there, and syncs the file.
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

// Remove removes a file if it is there.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Replace writes a small file, mode 0600, so that a crash leaves the old one or the new one, whole. The new one belongs
// to whom the old one did: root may work on another user's files.
func Replace(path string, data []byte) error {
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err = chownLike(f, path); err == nil { // first: a file that stays after an error must not be root's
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

// Renew is Replace for a file that has to be replaced on a full disk as well: the one before stays, with the suffix
// .new, and its blocks take the next one.
func ReplaceReusingBlocks(path string, data []byte) error {
	tmp := path + ".new"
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
	if exchange(tmp, path) != nil { // it is the first one, or the file system can't
		if err := os.Rename(tmp, path); err != nil {
			return err
		}
		_ = os.WriteFile(tmp, data, 0o600)
	}
	return SyncDir(filepath.Dir(path))
}

// own gives a file to the user and group of another, which may not be there.
func chownLike(f *os.File, like string) error {
	var st unix.Stat_t
	if os.Geteuid() != 0 || unix.Stat(like, &st) != nil {
		return nil
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// Exists tells whether there is something of that name.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Full tells whether an error says that there is no room on the disk, or that a quota leaves none.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// Refused tells whether an error says that a file takes nothing now and may take everything later: the disk is full, or
// was made read-only.
func IsUnwritable(err error) bool { return IsDiskFull(err) || errors.Is(err, unix.EROFS) }

// Free is the number of bytes that can still be written to the file system of a directory.
func Free(dir string) (int64, error) {
	free, _, err := Space(dir)
	return free, err
}
