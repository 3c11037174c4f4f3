package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/boltlog"
)

// ErrClosed is returned by calls that wait when the log is closed.
var ErrClosed = errors.New("log is closed")

// A Log is a raft.LogStore and a raft.StableStore. Any number of goroutines may use it, but only one at a time may
// store entries or delete entries at the end, as Raft does. Stored entries and those that GetLog returns share their
// bytes, which nobody may change.
type Log struct {
	disk          *disk
	mayBeUnsynced func() bool  // whether entries may be unsynced; set by Started
	grown         atomic.Int64 // see Grown

	mu          sync.Mutex // of the entries in memory
	changed     *sync.Cond
	cache       []*raft.Log // the last entries of the log, in order and without a gap
	numUnsynced int         // the number of unsynced entries, which are the last of newest
	err         error       // the error after which nothing more is written
	closed      bool
	done        chan struct{} // closed when the writing goroutine has ended

	voteTerm uint64 // of the vote that Raft is storing: see vote.go

	kind        Kind
	self        serverid.ID
	recovered   *recovery.Recovery
	soleVoter   atomic.Bool              // see SoleVoter
	configIndex atomic.Uint64            // see Configured
	stale       atomic.Bool              // see Stale
	fakeLast    atomic.Pointer[raft.Log] // see FakeLastEntry
}

func newLog(d *disk, opts Options) *Log {
	l := &Log{disk: d, kind: opts.Kind, self: opts.Self, recovered: opts.Recovered,
		done: make(chan struct{})}
	l.changed = sync.NewCond(&l.mu)
	go l.writeLoop()
	return l
}

// Started tells the log that Raft has started. From now on an error of the disk ends the calling goroutine (see
// disk.exitRaftGoroutine), and entries may be unsynced while mayBeUnsynced returns true.
func (l *Log) Started(mayBeUnsynced func() bool) {
	l.mayBeUnsynced = mayBeUnsynced
	l.stale.Store(false)
	l.disk.started.Store(true)
}

// Broken is the first error of the disk, nil when there was none.
func (l *Log) Broken() error { return l.disk.brokenErr() }

// Grown is the size of the entries that Raft read after the last snapshot when it started, plus that of all entries
// stored since, in bytes.
func (l *Log) Grown() int64 { return l.grown.Load() }

// Size is the size of the log's files in bytes, and the number of free bytes that will be released when the log is next
// opened.
func (l *Log) Size() (size, free int64) {
	_ = filepath.WalkDir(l.disk.path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // the file has just been deleted
		}
		if fi, err := d.Info(); err == nil && fi.Mode().IsRegular() {
			size += fi.Size()
		}
		return nil
	})
	l.disk.swap.RLock()
	defer l.disk.swap.RUnlock()
	if f, ok := l.disk.files.(*boltlog.Log); ok {
		free = f.Free()
	}
	return size, free
}

// WriteTime is how long a write to the disk takes lately, 0 when there was none for a while.
func (l *Log) WriteTime() time.Duration { return l.disk.writeTime() }

// SetAside sees to it that the log can grow by so many bytes however full the disk gets, if it can. It returns how much
// can be written to the log without taking more room on the disk. An error is why that is not more.
func (l *Log) Preallocate(bytes int64) (room int64, err error) {
	l.disk.swap.RLock()
	defer l.disk.swap.RUnlock()
	if f, ok := l.disk.files.(interface {
		Preallocate(int64) (int64, error)
	}); ok {
		return f.Preallocate(bytes)
	}
	return 0, nil
}

// Close syncs the unsynced entries and closes the files. It may be called twice.
func (l *Log) Close() error {
	l.mu.Lock()
	l.closed = true
	l.changed.Broadcast()
	l.mu.Unlock()
	<-l.done
	return l.disk.Close()
}

// StoreLog stores one entry.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs stores consecutive entries. They are synced when StoreLogs returns, unless entries may be unsynced: then
// WaitDurable tells when they are on disk.
func (l *Log) StoreLogs(es []*raft.Log) error {
	if len(es) == 0 {
		return nil
	}
	if end := l.fakeLast.Load(); end != nil && len(es) == 1 && es[0] == end {
		l.stale.Store(false) // Raft now has the right last entry. The snapshot includes it, so it is not stored.
		return nil
	}
	sole, changes := l.trackConfigurations(es)
	var err error
	if l.disk.started.Load() && !slices.ContainsFunc(es, changesMembers) && l.mayBeUnsynced() {
		err = l.storeUnsynced(es)
	} else {
		err = l.storeSynced(es)
	}
	if err == nil && changes {
		l.soleVoter.Store(sole)
	}
	return err
}

func changesMembers(e *raft.Log) bool { return e.Type != raft.LogCommand && e.Type != raft.LogNoop }

// GetLog reads an entry, synced or not. The error is raft.ErrLogNotFound when there is no such entry.
func (l *Log) GetLog(index uint64, e *raft.Log) error {
	if end := l.fakeLast.Load(); end != nil && end.Index == index {
		*e = raft.Log{Index: index} // term 0, so that Raft replaces this entry
		return nil
	}
	if kept := l.inMemory(index); kept != nil {
		*e = *kept
		return nil
	}
	if err := l.disk.GetLog(index, e); err != nil {
		return err
	}
	if !l.disk.started.Load() { // when Raft starts, it reads all entries after its newest snapshot
		l.grown.Add(int64(len(e.Data)))
	}
	if e.Type == raft.LogConfiguration {
		l.recovered.Entry(e)
		l.noteConfigIndex(index)
	}
	return nil
}

// FirstIndex is the index of the oldest entry, 0 when there is none.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.Lock()
	var unsynced uint64
	if l.numUnsynced > 0 {
		unsynced = l.cache[len(l.cache)-l.numUnsynced].Index
	}
	l.mu.Unlock()
	first, err := l.disk.FirstIndex()
	if first == 0 {
		first = unsynced
	}
	return first, err
}

// LastIndex is the index of the newest entry, 0 when there is none.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.Lock()
	if l.numUnsynced > 0 {
		defer l.mu.Unlock()
		return l.cache[len(l.cache)-1].Index, nil
	}
	l.mu.Unlock()
	return l.disk.LastIndex()
}

// After is the range of the entries behind an index, from first to last. There are none if first is greater.
func (l *Log) RangeAfter(index uint64) (first, last uint64, err error) {
	if first, err = l.FirstIndex(); err == nil {
		last, err = l.LastIndex()
	}
	if err != nil {
		return 0, 0, fmt.Errorf("raft log: %w", err)
	}
	return max(first, index+1), last, nil
}

// DeleteRange deletes entries. Unsynced entries among them are written first.
func (l *Log) DeleteRange(first, last uint64) error {
	if end, err := l.LastIndex(); err != nil || last >= end {
		l.VotersUnknown() // an older configuration is in force again
	}
	if err := l.WaitDurable(last); err != nil {
		return err
	}
	l.dropFromCache(first, last)
	return l.disk.DeleteRange(first, last)
}

// Behind counts back from the entry last, and returns the index of the entry after which the log has at least so many
// bytes. It returns 0 when the log has fewer, and also when an entry can't be read: the node ends only when Raft itself
// asks for a damaged entry.
func (l *Log) IndexKeepingBytes(last uint64, bytes int64) uint64 {
	if l.WaitDurable(last) != nil {
		return 0
	}
	for i := last; i > 0; i-- {
		var e raft.Log
		if l.disk.read(i, &e) != nil {
			break
		}
		if bytes -= int64(len(e.Data)); bytes <= 0 {
			return i - 1
		}
	}
	return 0
}

// Term is the node's current term, 0 when none was stored.
func (l *Log) Term() (uint64, error) { return l.disk.term() }

// RaiseTerm raises the node's current term, unless it is as late. Raft does not run.
func (l *Log) RaiseTerm(term uint64) error {
	now, err := l.Term()
	if err != nil || now >= term {
		return err
	}
	return l.disk.Set([]byte("CurrentTerm"), binary.BigEndian.AppendUint64(nil, term))
}

// Get reads a value kept beside the entries.
func (l *Log) Get(key []byte) ([]byte, error) {
	if string(key) == voteCandidateKey {
		if _, candidate, err := l.vote(); err != nil || candidate != nil {
			return candidate, err
		}
	}
	return l.disk.Get(key)
}

// GetUint64 reads a number kept beside the entries.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	if string(key) == voteTermKey {
		if term, candidate, err := l.vote(); err != nil || candidate != nil {
			return term, err
		}
	}
	return l.disk.GetUint64(key)
}

// Set waits until all entries are synced, then stores a value, such as a term or vote, and syncs it. After an error it
// does not return to Raft: see disk.exitRaftGoroutine.
func (l *Log) Set(key, value []byte) error {
	err := l.drain()
	if err == nil {
		err = l.disk.Set(l.encodeVote(key, value))
	}
	if err != nil {
		l.disk.exitRaftGoroutine()
	}
	return err
}

// SetUint64 is Set for a number.
func (l *Log) SetUint64(key []byte, value uint64) error {
	if string(key) == voteTermKey {
		l.voteTerm = value
		return nil
	}
	return l.Set(key, binary.BigEndian.AppendUint64(nil, value))
}
