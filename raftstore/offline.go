package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// What is done with the data directory of a node that does not run, or may not, besides Recover.

// InUse tells whether a process has a data directory open, as far as this user may know. It changes nothing.
func InUse(dir string) bool { return datadir.InUse(dir) }

// NodeName is what the node of a data directory is called, empty where there is none yet. It is for before Open.
func NodeName(dir string) (string, error) {
	id, err := datadir.Read(dir)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return id.Name, err
}

// CheckDir refuses, with ErrForeign, a data directory that is no node's and is not empty either: it was most likely
// given by mistake. Besides what a node makes, names that begin with a dot, lost+found, sockets and the files known to
// the caller may be there. It is for before Open, and makes nothing; a directory that is not there is no error.
func CheckDir(dir string, known ...os.FileInfo) error { return datadir.Check(dir, known) }

// CheckNode refuses a data directory whose node Open would refuse to start with these settings: it has another name or
// another kind of log, or has left its cluster. It changes nothing.
func (c Config) CheckNode() error {
	id, err := datadir.Read(c.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = id.Fits(c.Dir, c.Name)
	}
	if err == nil {
		err = raftlog.CheckKind(c.Dir, c.RaftLog)
	}
	return err
}

// A Conversion is what ConvertLog has found and done.
type Conversion = raftlog.Conversion

// ConvertLog makes the log in the data directory of a node that does not run one of the given kind. It may be
// interrupted at any moment, by a crash too: the log is then one or the other, whole, and ConvertLog or Open clears
// away what is left. Errors are ErrInUse while the node runs, ErrForeign when there is no log, or two, and those of
// the files.
func ConvertLog(ctx context.Context, dir string, to LogKind) (Conversion, error) {
	nothing := Conversion{From: LogWAL - to, To: to}
	lock, err := datadir.LockNode(dir)
	if err != nil {
		return nothing, err
	}
	defer lock.Close()
	if _, err := datadir.Read(dir); errors.Is(err, ErrLater) {
		return nothing, err
	}
	return raftlog.Convert(ctx, dir, to, func() (uint64, error) {
		snapshots, err := snapstore.Open(filepath.Join(dir, datadir.SnapshotDir), nil)
		if err != nil {
			return 0, fmt.Errorf("snapshots: %w", err)
		}
		return snapshots.Newest(), nil
	})
}
