package raftlog

import (
	"slices"

	"github.com/hashicorp/raft"
)

const (
	// maxUnsynced is the most entries that may be unsynced. StoreLogs then waits; the batcher has so many under way
	// only where Config.InFlight is above two hundred.
	maxUnsynced = 1024
	// maxCachedEntries is the number of newest entries that are kept in memory, or fewer when they have maxCachedBytes: Raft
	// sends them to other nodes, and applies them, soon after they are stored.
	maxCachedEntries = 128
	maxCachedBytes   = 8 << 20
)

// write runs in a goroutine of its own. It writes all unsynced entries to the disk together, again and again.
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

// store writes entries to the disk.
func (l *Log) store(es []*raft.Log) error {
	if err := l.disk.StoreLogs(es); err != nil {
		return err
	}
	for _, e := range es {
		l.grown.Add(int64(len(e.Data)))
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
	err := l.waitUntil(func() bool { return l.numUnsynced == 0 || l.numUnsynced < maxUnsynced && l.follows(es) })
	if err != nil {
		return err
	}
	l.numUnsynced += len(es)
	l.addToCache(es)
	l.changed.Broadcast()
	return nil
}

// follows tells whether es continue the entries in memory without a gap. Called with mu held.
func (l *Log) follows(es []*raft.Log) bool {
	n := len(l.cache)
	return n > 0 && es[0].Index == l.cache[n-1].Index+1
}

// keep adds entries to those in memory. Called with mu held.
func (l *Log) addToCache(es []*raft.Log) {
	if !l.follows(es) {
		l.cache = nil
	}
	l.cache = append(l.cache, es...)
	l.trimCache()
}

// trimCache drops from memory what exceeds maxCachedEntries or maxCachedBytes and is synced. Called with mu held.
func (l *Log) trimCache() {
	first, bytes := len(l.cache), 0
	for first > 0 && (len(l.cache)-first < l.numUnsynced || len(l.cache)-first < maxCachedEntries && bytes < maxCachedBytes) {
		first--
		bytes += len(l.cache[first].Data)
	}
	l.cache = slices.Delete(l.cache, 0, first)
}

// until waits until f returns true, which it evaluates again after each write of unsynced entries. Called with mu held.
func (l *Log) waitUntil(f func() bool) error {
	for l.err == nil && !f() {
		if l.closed {
			return ErrClosed
		}
		l.changed.Wait()
	}
	return l.err
}

// WaitDurable blocks until the entries up to an index are on disk. An error means that they may not be.
func (l *Log) WaitDurable(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitUntil(func() bool { return l.numUnsynced == 0 || l.cache[len(l.cache)-l.numUnsynced].Index > index })
}

// drain blocks until no entry is unsynced.
func (l *Log) drain() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitUntil(func() bool { return l.numUnsynced == 0 })
}

// forget drops from memory the entries that are about to be deleted. None of them is unsynced.
func (l *Log) dropFromCache(first, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.cache); n > 0 {
		end := l.cache[n-1].Index
		l.cache = slices.DeleteFunc(l.cache, func(e *raft.Log) bool {
			return e.Index <= last && (e.Index >= first || last < end) // older entries go too, so that no gap is left
		})
	}
}

// inMemory finds an entry in memory, nil when it is not there.
func (l *Log) inMemory(index uint64) *raft.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.cache) == 0 || index < l.cache[0].Index || index-l.cache[0].Index >= uint64(len(l.cache)) {
		return nil
	}
	return l.cache[index-l.cache[0].Index]
}
