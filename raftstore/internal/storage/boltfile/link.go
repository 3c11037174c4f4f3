package boltfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// CopySuffix is appended to a file's name to name the temporary copy that is about to replace the file.
const CopySuffix = ".compact"

// maxLinks is the longest chain of symbolic links that Locate follows, as in Linux.
const maxLinks = 40

// Locate returns the target of the symbolic link at path, or path itself if it is no link. The target need not exist. A
// copy must be renamed to that target, because replacing the link would leave the old data behind it.
//
// Locate fsyncs the directory of a link's target, because a rename by the previous process may not be durable yet.
func Locate(path string) (string, error) {
	target, err := followLinks(path)
	if err != nil || target == path {
		return target, err
	}
	// A directory that this process may not read has no renames of this program.
	if err := fsutil.SyncDir(filepath.Dir(target)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return "", err
	}
	return target, nil
}

// followLinks is like filepath.EvalSymlinks, but accepts a missing file, and leaves a path alone that is no link.
func followLinks(path string) (string, error) {
	for range maxLinks {
		target, err := os.Readlink(path)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, fs.ErrNotExist) {
			return path, nil
		}
		if err != nil {
			return "", err
		}
		if !filepath.IsAbs(target) {
			dir, _ := filepath.Split(path)
			target = dir + target // filepath.Join would resolve ".." without regard to links.
		}
		dir, name := filepath.Split(target)
		if dir, err = filepath.EvalSymlinks(dir); err != nil {
			return "", err
		}
		path = filepath.Join(dir, name)
	}
	return "", &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
}
