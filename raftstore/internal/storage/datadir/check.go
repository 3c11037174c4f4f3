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

// Check returns raftlog.ErrForeign if dir is neither a node's data directory nor empty. It ignores files that a node
// creates, names that begin with a dot, lost+found, sockets, and the files listed in known.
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
		isHarmless := strings.HasPrefix(e.Name(), ".") || e.Name() == "lost+found" || e.Type() == fs.ModeSocket
		if isHarmless || isNodeFile(e.Name()) {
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
	return fmt.Errorf("%w: %s is not a node's directory: it has %s, and no %s", raftlog.ErrForeign, dir,
		strings.Join(strange, ", "), IdentityFile)
}

// isNodeFile reports whether name is a file that a node creates in its data directory, or a temporary variant of such a
// file.
func isNodeFile(name string) bool {
	for _, own := range append(raftlog.Names(), IdentityFile, StateFile, SnapshotDir, lockFile) {
		if name == own || strings.HasPrefix(name, own+".") {
			return true
		}
	}
	return false
}

// LockNode locks the data directory of a stopped node, like Lock. It returns raftlog.ErrForeign if dir has no
// node.json.
func LockNode(dir string) (*fsutil.Flocked, error) {
	if ok, err := fsutil.Exists(filepath.Join(dir, IdentityFile)); err != nil {
		return nil, err
	} else if !ok {
		return nil, fmt.Errorf("%w: %s is not a node's directory: it has no %s", raftlog.ErrForeign, dir, IdentityFile)
	}
	return Lock(dir)
}

// LockForRecovery is like LockNode, but also accepts a directory that has a state file and has lost its node.json.
func LockForRecovery(dir string) (*fsutil.Flocked, error) {
	if hasState, _ := fsutil.Exists(filepath.Join(dir, StateFile)); hasState {
		return Lock(dir)
	}
	return LockNode(dir)
}
