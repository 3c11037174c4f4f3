package raftlog

import (
	"slices"

	"github.com/hashicorp/raft"
)

const (
	// maxUnsynced is the maximum number of log entries that may wait in memory for their fsync. At the limit, StoreLogs
	// blocks. The limit is reached only if the node is configured to allow more than 200 entries in flight
	// (Config.InFlight).
	maxUnsynced = 1024
	// maxCachedEntries and maxCachedBytes limit the in-memory cache of the newest entries. The cache is useful because
	// Raft replicates and applies entries soon after it stores them.
	maxCachedEntries = 128
	maxCachedBytes   = 8 << 20
	// minCachedBytes replaces maxCachedBytes on a node that has no spare memory.
	minCachedBytes = 2 << 20
)

// writeLoop is the background goroutine of the write-behind scheme described in the package comment. Each iteration
// writes all unsynced entries with one disk write (group commit). It exits after a write error, or when the log is
// closed and all entries are on disk.
//
// It relies on these invariants, all guarded by l.mu:
//
//  1. l.cache holds consecutive entries, and its last l.numUnsynced entries are the unsynced ones.
//  2. An unsynced entry is never evicted from l.cache, so it can always be read.
//  3. Entries reach the disk in index order: a synchronous write first waits until no entry is unsynced.
//  4. Once l.err is set, nothing more is written, and all waiters receive the error.
func (l *Log) writeLoop() {
	defer close(l.done)
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		for l.numUnsynced == 0 && !l.closed {
			l.changed.Wait()
		}
		if l.numUnsynced == 0 {
			return
		}
		es := slices.Clone(l.cache[len(l.cache)-l.numUnsynced:])
		l.mu.Unlock()
		err := l.store(es)
		l.mu.Lock()
		if err != nil {
			l.err = err
			l.changed.Broadcast()
			return
		}
		l.numUnsynced -= len(es)
		l.trimCache()
		l.changed.Broadcast()
	}
}

// store writes es to disk, fsyncs, and adds their size to l.grown.
func (l *Log) store(es []*raft.Log) error {
	if err := l.disk.StoreLogs(es); err != nil {
		return err
	}
	for _, e := range es {
		l.grown.Add(int64(len(e.Data)))
	}
	if l.grown.Load() >= l.growthAlarm.Load() {
		select {
		case l.hasGrown <- struct{}{}:
		default:
		}
	}
	return nil
}

func (l *Log) storeSynced(es []*raft.Log) error {
	if err := l.drain(); err != nil {
		return err
	}
	if err := l.store(es); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addToCache(es)
	return nil
}

func (l *Log) storeUnsynced(es []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.waitUntil(func() bool {
		return l.numUnsynced == 0 || l.numUnsynced < maxUnsynced && l.follows(es)
	})
	if err != nil {
		return err
	}
	l.numUnsynced += len(es)
	l.addToCache(es)
	l.changed.Broadcast()
	return nil
}

// follows reports whether es continues the cached entries without a gap. l.mu must be held.
func (l *Log) follows(es []*raft.Log) bool {
	n := len(l.cache)
	return n > 0 && es[0].Index == l.cache[n-1].Index+1
}

// addToCache appends es to the cache, first clearing the cache if there would be a gap. l.mu must be held.
func (l *Log) addToCache(es []*raft.Log) {
	if !l.follows(es) {
		l.cache = nil
	}
	l.cache = append(l.cache, es...)
	l.trimCache()
}

// trimCache evicts the oldest entries beyond maxCachedEntries or maxCachedBytes, but never an entry that is not yet on
// disk. l.mu must be held.
func (l *Log) trimCache() {
	maxBytes := maxCachedBytes
	if l.spareMemory != nil {
		maxBytes = int(min(max(l.spareMemory(), minCachedBytes), maxCachedBytes))
	}
	first, bytes := len(l.cache), 0
	for first > 0 {
		kept := len(l.cache) - first
		keepsAllUnsynced := kept >= l.numUnsynced
		isFull := kept >= maxCachedEntries || bytes >= maxBytes
		if keepsAllUnsynced && isFull {
			break
		}
		first--
		bytes += len(l.cache[first].Data)
	}
	l.cache = slices.Delete(l.cache, 0, first)
}

// waitUntil blocks until f returns true, re-evaluating f after each background write. It fails if a write has failed or
// the log is closed. l.mu must be held.
func (l *Log) waitUntil(f func() bool) error {
	for l.err == nil && !f() {
		if l.closed {
			return ErrClosed
		}
		l.changed.Wait()
	}
	return l.err
}

// WaitDurable blocks until all entries up to index are on disk. If it returns an error, they may not be.
func (l *Log) WaitDurable(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitUntil(func() bool { return l.numUnsynced == 0 || l.cache[len(l.cache)-l.numUnsynced].Index > index })
}

// drain blocks until all entries are on disk.
func (l *Log) drain() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitUntil(func() bool { return l.numUnsynced == 0 })
}

// dropFromCache evicts the entries from first to last, which are about to be deleted. They must already be on disk.
func (l *Log) dropFromCache(first, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.cache); n > 0 {
		end := l.cache[n-1].Index
		l.cache = slices.DeleteFunc(l.cache, func(e *raft.Log) bool {
			// Also evict the entries before the deleted range if newer entries remain, because the cache must have no
			// gap.
			return e.Index <= last && (e.Index >= first || last < end)
		})
	}
}

// inMemory returns the cached entry at index, or nil if it is not cached.
func (l *Log) inMemory(index uint64) *raft.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.cache) == 0 || index < l.cache[0].Index || index-l.cache[0].Index >= uint64(len(l.cache)) {
		return nil
	}
	return l.cache[index-l.cache[0].Index]
}
