package raftlog

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// keptSuffix and a random text are appended to the name of a deleted log's directory that still holds other files.
const keptSuffix = ".kept-"

// Remove deletes the log in dir, with its votes. The server that owned the log must never run again.
func Remove(dir string, kind Kind) error {
	if err := removeLog(filepath.Join(dir, kind.File())); err != nil {
		return err
	}
	return fsutil.SyncDir(dir)
}

// RemoveAll is like Remove, for the logs of both kinds and the leftovers of a conversion.
func RemoveAll(dir string) error {
	for _, name := range Names() {
		if err := removeLog(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return fsutil.SyncDir(dir)
}

// removeLog deletes the log at path, if there is one. The caller must fsync the parent directory.
//
// Files that someone else has put into a log's directory are not deleted. The directory is then renamed, because its
// name alone would make it count as a log.
func removeLog(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return os.Remove(path)
	}
	isGone, err := fsutil.RemoveDir(path, walfile.IsOwnFile)
	if err != nil || isGone {
		return err
	}
	return os.Rename(path, path+keptSuffix+rand.Text())
}
