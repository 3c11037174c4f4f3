package boltlog

import (
	"errors"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// StoreLog stores one entry.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs stores entries and syncs them.
func (l *Log) StoreLogs(es []*raft.Log) error {
	return boltfile.Write(l.path, func() error { return l.BoltStore.StoreLogs(es) })
}

// trimEntries are deleted in one write.
const trimEntries = 64

// DeleteRange deletes those entries from first to last that exist. Entries at the front of the log are deleted in
// several writes, so that a StoreLogs meanwhile waits for one of them only; after a crash the log just begins later.
// Entries at the end are deleted in one write, since a crash between two writes could leave a gap.
func (l *Log) DeleteRange(first, last uint64) error {
	end, err := l.LastIndex()
	if err != nil {
		return err
	}
	for last < end {
		front, err := l.FirstIndex() // it is behind a gap, perhaps
		if err != nil {
			return err
		}
		if front < first || front > last || last-front < trimEntries {
			break
		}
		if err := l.deleteAtOnce(front, front+trimEntries-1); err != nil {
			return err
		}
	}
	return l.deleteAtOnce(first, last)
}

func (l *Log) deleteAtOnce(first, last uint64) error {
	return boltfile.Write(l.path, func() error { return l.BoltStore.DeleteRange(first, last) })
}

// Set stores a value beside the entries and syncs it.
func (l *Log) Set(key, value []byte) error {
	return boltfile.Write(l.path, func() error { return l.BoltStore.Set(key, value) })
}

// Get reads a value, nil when there is none.
func (l *Log) Get(key []byte) ([]byte, error) {
	value, err := l.BoltStore.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, nil
	}
	return value, err
}
