package boltlog

import (
	"errors"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// StoreLog stores one entry.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs stores es and fsyncs.
func (l *Log) StoreLogs(es []*raft.Log) error {
	return l.write(func() error { return l.BoltStore.StoreLogs(es) })
}

// trimEntries is how many entries at the front of the log DeleteRange deletes per transaction.
const trimEntries = 64

// DeleteRange deletes the existing entries from first to last, inclusive. Entries at the front of the log are deleted
// in several transactions, so that a concurrent StoreLogs waits for only one of them; a crash in between merely leaves
// some old entries. Entries at the end are deleted in one transaction, because a crash between two could leave a gap.
func (l *Log) DeleteRange(first, last uint64) error {
	end, err := l.LastIndex()
	if err != nil {
		return err
	}
	for last < end {
		front, err := l.FirstIndex() // Read the first index again for each batch, to skip over gaps in the log.
		if err != nil {
			return err
		}
		if front < first || front > last || last-front < trimEntries {
			break
		}
		l.prefetch(front, front+trimEntries) // bbolt may merge the last leaf with the next one
		if err := l.deleteAtOnce(front, front+trimEntries-1); err != nil {
			return err
		}
	}
	return l.deleteAtOnce(first, last)
}

func (l *Log) deleteAtOnce(first, last uint64) error {
	return l.write(func() error { return l.BoltStore.DeleteRange(first, last) })
}

// Set stores value under key in the stable store and fsyncs.
func (l *Log) Set(key, value []byte) error {
	return l.write(func() error { return l.BoltStore.Set(key, value) })
}

// Get returns the stable store value for key, or nil if there is none.
func (l *Log) Get(key []byte) ([]byte, error) {
	value, err := l.BoltStore.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, nil
	}
	return value, err
}
