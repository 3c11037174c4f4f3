package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// Check refuses, with raftlog.ErrForeign, a directory that is no node's and is not empty either. Besides what a node
// makes, names that begin with a dot, lost+found, sockets and the known files may be there.
func Check(dir string, known []os.FileInfo) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var strange []string
	for _, e := range entries {
		if e.Name() == IdentityFile {
			return nil
		}
		if strings.HasPrefix(e.Name(), ".") || e.Type() == fs.ModeSocket || isNodeFile(e.Name()) ||
			e.Name() == "lost+found" {
			continue
		}
		info, err := os.Stat(filepath.Join(dir, e.Name()))
		if err == nil && slices.ContainsFunc(known, func(k os.FileInfo) bool { return os.SameFile(k, info) }) {
			continue
		}
		strange = append(strange, e.Name())
	}
	if len(strange) == 0 {
		return nil
	}
	if len(strange) > 3 {
		strange = append(strange[:3], "…")
	}
	return fmt.Errorf("%w: %s is no node's: it has %s, and no %s", raftlog.ErrForeign, dir, strings.Join(strange, ", "),
		IdentityFile)
}

// makes tells whether a node makes a file of that name, or such a one beside it on the way there.
func isNodeFile(name string) bool {
	for _, own := range append(raftlog.Names(), IdentityFile, StateFile, SnapshotDir, lockFile) {
		if name == own || strings.HasPrefix(name, own+".") {
			return true
		}
	}
	return false
}

// LockNode takes the lock of a node that does not run: see Lock. It refuses, with raftlog.ErrForeign, a directory that
// is no node's.
func LockNode(dir string) (*os.File, error) {
	if ok, err := fsutil.Exists(filepath.Join(dir, IdentityFile)); err != nil {
		return nil, err
	} else if !ok {
		return nil, fmt.Errorf("%w: %s is no node's: it has no %s", raftlog.ErrForeign, dir, IdentityFile)
	}
	return Lock(dir)
}
