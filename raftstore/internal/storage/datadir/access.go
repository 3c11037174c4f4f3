package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// CheckAccess returns a permission error if the caller may not use dir, or a file in dir that a node opens. It ignores
// all other errors, so the node may be running, or may not exist yet.
func CheckAccess(dir string) error {
	if err := checkAccess(dir, directoryAccess); err != nil {
		return err
	}
	// A node replaces its identity and its snapshots, and never writes to the existing files.
	for _, name := range []string{IdentityFile, SnapshotDir} {
		if err := checkTree(filepath.Join(dir, name), unix.R_OK); err != nil {
			return err
		}
	}
	written := []string{lockFile, StateFile}
	for _, kind := range raftlog.Kinds {
		written = append(written, kind.File())
	}
	for _, name := range written {
		if err := checkTree(filepath.Join(dir, name), unix.R_OK|unix.W_OK); err != nil {
			return err
		}
	}
	return nil
}

const directoryAccess = unix.R_OK | unix.W_OK | unix.X_OK

// checkTree checks root and everything below it. fileAccess is the access that the files need.
func checkTree(root string, fileAccess uint32) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return nil
		case entry.IsDir():
			return checkAccess(path, directoryAccess)
		}
		return checkAccess(path, fileAccess)
	})
}

func checkAccess(path string, access uint32) error {
	if err := unix.Faccessat(unix.AT_FDCWD, path, access, unix.AT_EACCESS); errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("cannot open %s: %w", path, err)
	}
	return nil
}
