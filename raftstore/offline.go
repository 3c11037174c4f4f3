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

// This file holds the functions that inspect or change a data directory without opening a Store. See also Recover.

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

// CheckNode returns an error if Open would refuse the node stored in c.Dir, because the node has a different name or
// log kind, has left its cluster or is too old (ErrTooOld), or because the caller may not open its files. It changes
// nothing.
func (c Config) CheckNode() error {
	if err := datadir.CheckAccess(c.Dir); err != nil {
		return err
	}
	id, err := datadir.Read(c.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = id.CheckUsable(c.Dir, c.Name)
	}
	if err == nil {
		err = raftlog.CheckKind(c.Dir, c.RaftLog)
	}
	if err == nil {
		err = c.checkOldData(id)
	}
	return err
}

// A Conversion is the result of [ConvertLog]. It has these fields:
//
//	From, To    LogKind // the kinds of the Raft log before and after the conversion
//	Done        bool    // false if the log already was of the requested kind
//	Entries     uint64  // the number of entries copied
//	First, Last uint64  // the indexes of the first and the last entry copied
//	Bytes       int64   // the total size of the copied entries' data
//	Term        uint64  // the node's current Raft term
type Conversion = raftlog.Conversion

// ConvertLog converts the Raft log of the stopped node in dir to the kind to. It is safe to interrupt, even by a crash:
// either the old or the new log is then intact, and the next ConvertLog or Open removes the leftovers.
//
// ConvertLog returns ErrInUse if the node is running, ErrForeign if dir has no log or two logs, or a file error.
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
			return 0, fmt.Errorf("cannot open the snapshot directory: %w", err)
		}
		return snapshots.Newest(), nil
	})
}
