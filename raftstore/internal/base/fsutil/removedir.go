package fsutil

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// RemoveDir deletes the files in dir whose names isOwn accepts. It then deletes dir, unless dir holds anything else. It
// reports whether dir is gone. The caller must fsync the parent directory.
//
// Use RemoveDir instead of os.RemoveAll, because a directory with a common name may also hold other programs' files.
// If dir is a symbolic link, RemoveDir deletes only the link. If dir is a regular file, RemoveDir fails.
func RemoveDir(dir string, isOwn func(name string) bool) (isGone bool, err error) {
	info, err := os.Lstat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, nil
	case err != nil:
		return false, err
	case info.Mode().Type() == fs.ModeSymlink:
		err = os.Remove(dir)
		return err == nil, err
	}
	hasOthers, err := RemoveFiles(dir, isOwn)
	if err != nil {
		return false, err
	}
	if hasOthers {
		return false, SyncDir(dir)
	}
	err = os.Remove(dir)
	return err == nil, err
}

// RemoveFiles deletes the files in dir whose names isOwn accepts, and reports whether dir holds anything else. The
// caller must fsync dir.
func RemoveFiles(dir string, isOwn func(name string) bool) (hasOthers bool, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		if e.IsDir() || !isOwn(e.Name()) {
			hasOthers = true
			continue
		}
		if err := Remove(filepath.Join(dir, e.Name())); err != nil {
			return false, err
		}
	}
	return hasOthers, nil
}
