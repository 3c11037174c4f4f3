package offline

import (
	"errors"
	"os"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// InUse reports whether a process has locked the data directory dir. It may miss the lock if the current user lacks
// permission to check. It changes nothing.
func InUse(dir string) bool { return datadir.InUse(dir) }

// NodeName returns the name of the node stored in dir, or "" if dir has no node yet. It may be called before Open.
func NodeName(dir string) (string, error) {
	id, err := datadir.Read(dir)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return id.Name, err
}

// NodeLevel returns the cluster level of the files in dir, or 0 if dir has no node yet. For the files of the first
// release, it returns their format's number, which is lower than any level. It may be called while the node runs.
func NodeLevel(dir string) (int, error) {
	id, err := datadir.Read(dir)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return id.Format, err
}

// CheckDir returns ErrForeign if dir is neither empty nor a node's data directory, which usually means that the path is
// wrong. It ignores files that a node creates, names that begin with a dot, lost+found, sockets, and the files in
// known. A missing directory is not an error. Call CheckDir before Open; it creates nothing.
func CheckDir(dir string, known ...os.FileInfo) error { return datadir.Check(dir, known) }
