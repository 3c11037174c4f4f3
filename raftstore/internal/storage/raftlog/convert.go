package raftlog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// newSuffix and oldSuffix mark the temporary names used while a log is converted. A conversion from bbolt to WAL takes
// the data directory through these states, in order:
//
//	raft.db                   the original log
//	raft.db, wal.new          the copy may be incomplete
//	raft.db.old, wal.new      the copy is complete, and is now the authoritative log
//	raft.db.old, wal
//	wal
//
// The other direction swaps the names. After a crash, the names show how far the conversion got and which log is
// authoritative.
const (
	newSuffix = ".new"
	oldSuffix = ".old"
)

// A Conversion describes the result of Convert.
type Conversion struct {
	From    Kind
	To      Kind
	Done    bool   // Done is true if the log was converted, and false if it already had the requested file format.
	Entries uint64 // Entries is the number of entries copied.
	First   uint64 // First is the index of the first entry copied, or 0 if none was.
	Last    uint64
	Bytes   int64  // Bytes is the total size of the copied entries' data.
	Term    uint64 // Term is the node's current Raft term.
}

// Convert converts the Raft log in the data directory dir to the given file format. The node must not be running.
// newest must return the index of the newest snapshot.
//
// Convert is crash-safe: after an interruption the directory has one intact log, in the old or the new format, and the
// next Convert or Open removes the leftovers. It returns ErrForeign if the directory has no log or two logs.
func Convert(ctx context.Context, dir string, to Kind, newest func() (uint64, error)) (Conversion, error) {
	c := conversion{Conversion: Conversion{From: to.other(), To: to}, dir: dir, newest: newest}
	if err := finishConversion(dir); err != nil {
		return c.Conversion, err
	}
	if done, err := c.alreadyDone(); err != nil || done {
		return c.Conversion, err
	}
	for _, step := range c.steps(ctx) {
		if err := step(); err != nil {
			if ok, _ := fsutil.Exists(c.path(c.From, "")); ok {
				err = errors.Join(err, removeLog(c.path(to, newSuffix)))
			}
			return c.Conversion, fmt.Errorf("cannot convert the raft log: %w", err)
		}
	}
	c.Done = true
	return c.Conversion, nil
}

// A conversion holds the state of a running call to Convert.
type conversion struct {
	Conversion
	dir    string
	newest func() (uint64, error) // newest returns the index of the newest snapshot.
}

func (c *conversion) path(k Kind, suffix string) string {
	return filepath.Join(c.dir, k.File()+suffix)
}

// alreadyDone reports whether the log already has the requested file format.
func (c *conversion) alreadyDone() (done bool, err error) {
	from, err := fsutil.Exists(c.path(c.From, ""))
	if err != nil {
		return false, err
	}
	to, err := fsutil.Exists(c.path(c.To, ""))
	switch {
	case err != nil:
		return false, err
	case from && to:
		return false, twoLogs(c.dir)
	case !from && !to:
		return false, fmt.Errorf("%w: %s has no raft log", ErrForeign, c.dir)
	}
	return to, nil
}

// steps returns the steps of the conversion, in order. After a crash in any step, finishConversion can recover one
// intact log, in the old or the new format.
func (c *conversion) steps(ctx context.Context) []func() error {
	return []func() error{
		func() error { return c.copy(ctx) },
		func() error { return c.verify(ctx) },
		func() error { return c.chownCopy() },
		func() error { return c.rename(c.path(c.From, ""), c.path(c.From, oldSuffix)) },
		func() error { return c.rename(c.path(c.To, newSuffix), c.path(c.To, "")) },
		c.removeOriginal,
	}
}

// finishConversion completes or rolls back an interrupted Convert.
func finishConversion(dir string) error {
	for _, from := range Kinds {
		c := conversion{Conversion: Conversion{From: from, To: from.other()}, dir: dir}
		if err := c.finish(); err != nil {
			return err
		}
	}
	return nil
}

func (c *conversion) finish() error {
	old, err := fsutil.Exists(c.path(c.From, oldSuffix))
	if err != nil {
		return err
	}
	if !old {
		return c.remove(c.path(c.To, newSuffix))
	}
	to, err := fsutil.Exists(c.path(c.To, ""))
	if err != nil {
		return err
	}
	if !to {
		err := c.rename(c.path(c.To, newSuffix), c.path(c.To, ""))
		if errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%w: %s has %s, left by a conversion, but the converted log is missing",
				ErrForeign, c.dir, c.From.File()+oldSuffix)
		}
		if err != nil {
			return err
		}
	}
	return c.removeOriginal()
}

// removeOriginal deletes the log that has been converted. If that log is a symbolic link, its target is deleted first,
// because no later purge would find the data there.
func (c *conversion) removeOriginal() error {
	path := c.path(c.From, oldSuffix)
	if err := removeLinkedLog(path); err != nil {
		return err
	}
	return c.remove(path)
}

func (c *conversion) rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return fsutil.SyncDir(c.dir)
}

func (c *conversion) remove(path string) error {
	if ok, err := fsutil.Exists(path); err != nil || !ok {
		return err
	}
	if err := removeLog(path); err != nil {
		return err
	}
	return fsutil.SyncDir(c.dir)
}

// chownCopy gives the converted log the same owner as the original, because the conversion may be run by root.
func (c *conversion) chownCopy() error {
	uid, gid, err := c.owner()
	if err != nil {
		return err
	}
	return filepath.WalkDir(c.path(c.To, newSuffix), func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, uid, gid)
	})
}

// owner returns the user and group IDs that own the original log.
func (c *conversion) owner() (uid, gid int, err error) {
	var st unix.Stat_t
	err = unix.Stat(c.path(c.From, ""), &st)
	return int(st.Uid), int(st.Gid), err
}
