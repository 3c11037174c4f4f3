package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// fillPercent is how full bbolt leaves a page it splits. Keys come nearly in order, so pages are rarely inserted into
// again.
const fillPercent = 0.9

// changes are what the next flush has to write.
type changes struct {
	any     bool            // the applied index moved
	terms   bool            // a term has started
	adds    []added         // some may be gone again
	deletes [][keySize]byte // keys that are in the file
	bytes   int             // of the adds' data
}

// An added is a session that an ADD made. If the entry has another seq, the session is gone.
type added struct {
	r   ref
	seq uint64
}

// A flushSet is one transaction's work, taken out of the machine so that Apply can go on.
type flushSet struct {
	order          sync.Mutex // is held while writes and deletes are sorted, and while an audit reads them
	writes         []write
	deletes        [][keySize]byte
	clientSessions map[uint64][]byte
	dead           []uint64
	applied        [16]byte
	clock          [24]byte
	index          uint64
	generations    []byte // nil: there is one only
	databases      []byte // with generations, from level.KeyspaceFirst on
	keySets        []byte // from level.KeySetVersions on
	hash           uint64 // is the running hash, or 0
	terms          []byte // is nil if the list has not changed
	format         []byte // to be written; nil: the file has the right one
}

type write struct {
	added
	key   [keySize]byte
	value []byte
}

// flushPauseFactor times the time that a flush took is the least pause before FlushBytes start another.
const flushPauseFactor = 2

// flusher writes what has changed every FlushInterval, when FlushBytes have gathered, or when somebody waits for it.
// Where the log is on the same disk, its syncs wait for a flush: flushes are small, and leave the log its share of a
// slow disk.
func (m *Machine) flusher() {
	defer close(m.done)
	t := time.NewTicker(m.opts.FlushInterval)
	defer t.Stop()
	gathered, rested := m.thresholdReached, (<-chan time.Time)(nil)
	for {
		select {
		case <-m.stop:
			return
		case <-rested:
			gathered, rested = m.thresholdReached, nil
			continue
		case <-gathered:
		case <-t.C:
		case <-m.wake:
		}
		began := time.Now()
		m.sweep()
		if err := m.Flush(); err != nil && !errors.Is(err, ErrClosed) {
			m.opts.Failed(err)
			<-m.stop
			return
		}
		gathered, rested = nil, time.After(flushPauseFactor*time.Since(began))
	}
}

func (m *Machine) requestFlush() { notify(m.wake) }

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Flush writes everything applied so far to the file and syncs it. After an error the machine applies nothing more.
func (m *Machine) Flush() error {
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	return m.flushLocked()
}

func (m *Machine) flushLocked() error {
	m.mu.Lock()
	if m.err != nil {
		defer m.mu.Unlock()
		return m.err
	}
	if !m.dirty.any {
		m.mu.Unlock()
		return nil
	}
	set := m.takeFlushSet()
	m.inFlight = set
	m.mu.Unlock()

	began := time.Now()
	err := m.commit(set)
	if err == nil && m.journal != nil {
		m.journal.flushed(set)
	}
	if err == nil && m.opts.Flushed != nil {
		m.opts.Flushed(time.Since(began), len(set.writes), len(set.deletes))
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.progress.Broadcast()
	m.inFlight = nil
	if err != nil {
		m.err = fmt.Errorf("write state file %s: %w", m.path, err)
		return m.err
	}
	m.finishFlush(set)
	return nil
}

// take moves the changes out of the machine. Called with mu held.
func (m *Machine) takeFlushSet() *flushSet {
	set := &flushSet{
		deletes:        m.dirty.deletes,
		clientSessions: make(map[uint64][]byte),
		dead:           m.c.clientSessions.removed,
		index:          m.c.applied,
		hash:           m.c.hash,
	}
	format := max(m.c.format, formatOf(m.c.level))
	for _, a := range m.dirty.adds {
		in, s := m.find(a)
		if s == nil {
			continue
		}
		s.place = flushing
		if s.ring > 0 {
			format = max(format, sealedFormat)
		}
		if in != m.c.spaces[Sessions] {
			format = max(format, spacesFormat)
		}
		set.writes = append(set.writes, write{a, sessionKey(s.expiry, s.seq), in.unflushed[a.r]})
	}
	if set.generations = m.c.generations.encode(); set.generations != nil {
		format = max(format, spacesFormat)
		if m.c.level >= level.KeyspaceFirst {
			set.databases = append([]byte{}, m.c.generations.encodeDatabases()...)
		}
	}
	if m.c.level >= level.KeySetVersions {
		set.keySets = m.c.keySets.encode()
	}
	if m.dirty.terms {
		set.terms = m.c.terms.encode()
	}
	for id, o := range m.c.clientSessions.byID {
		if o.dirty {
			o.dirty = false
			set.clientSessions[id] = o.encode()
			if len(o.versions) > 0 { // which a program that does not know records would take for results
				format = max(format, spacesFormat)
			}
		}
	}
	if format > m.c.format {
		m.c.format, set.format = format, formats[format]
	}
	binary.BigEndian.PutUint64(set.applied[:], m.c.applied)
	binary.BigEndian.PutUint64(set.applied[8:], m.c.appliedTerm)
	binary.BigEndian.PutUint64(set.clock[:], m.c.stamp)
	binary.BigEndian.PutUint64(set.clock[8:], m.c.seq)
	binary.BigEndian.PutUint64(set.clock[16:], m.c.clientSessions.clock)
	m.dirty = changes{}
	m.c.clientSessions.removed = nil
	return set
}

// find gives an item with its space, nil when it is gone.
func (m *Machine) find(a added) (*space, *session) {
	in := m.c.find(generationOf(a.seq))
	if in == nil || in.index.at(a.r).seq != a.seq {
		return nil, nil
	}
	return in, in.index.at(a.r)
}

// settle notes that a set is in the file. Called with mu held.
func (m *Machine) finishFlush(set *flushSet) {
	for _, w := range set.writes {
		m.unflushedBytes -= len(dataOf(w.value))
		in, s := m.find(w.added)
		if s == nil || s.place != flushing { // removed or sealed anew while it was being written
			m.dirty.deletes = append(m.dirty.deletes, w.key)
			m.dirty.any = true
			continue
		}
		s.place = onDisk
		delete(in.unflushed, w.r)
		m.cache.put(w.seq, w.value)
	}
	m.flushed = set.index
}

// commit writes a set to the file. While the disk is full or read-only it tries again, until the disk takes the set or
// Hurry is called: nothing is lost, as the log has it all, and Apply goes on until HoldBytes are in memory. Called with
// flushMu held.
func (m *Machine) commit(set *flushSet) error {
	for retrying := false; ; retrying = true {
		began := time.Now()
		var err error
		if retrying {
			err = boltfile.Settle(m.db, m.path)
		}
		if err == nil {
			err = set.commit(m.db, m.path)
		}
		if !fsutil.Refused(err) {
			if retrying {
				m.setDiskFull(nil)
			}
			return err
		}
		if !retrying {
			m.setDiskFull(err)
		}
		// bbolt reads the whole file after a failure.
		t := time.NewTimer(max(minRetryPause, retryPauseFactor*time.Since(began)))
		select {
		case <-m.closing:
			t.Stop()
			return err
		case <-t.C:
		}
	}
}

// setDiskFull notes that the disk is full, or that there is room.
func (m *Machine) setDiskFull(err error) {
	m.mu.Lock()
	m.full = err
	m.progress.Broadcast()
	m.mu.Unlock()
	m.opts.Full(err)
}

var errBehind = errors.New("the disk takes nothing, and the state file is behind")

// flushUnlessFull waits until the file has what is applied now. It does not wait for room on the disk. Called with mu
// held.
func (m *Machine) flushUnlessFull() error {
	for applied := m.c.applied; m.err == nil && m.flushed < applied; m.progress.Wait() {
		if m.full != nil {
			return fmt.Errorf("%w: ask another node: %w", errBehind, m.full)
		}
		m.requestFlush()
	}
	return m.err
}

const (
	minRetryPause    = 500 * time.Millisecond // before what a full disk has not taken is written again, at least
	retryPauseFactor = 10                     // times what the attempt took, at least
)

// commit writes the set in one transaction, in the order of the keys.
func (set *flushSet) commit(db *bbolt.DB, path string) error {
	set.order.Lock()
	slices.SortFunc(set.writes, func(a, b write) int { return bytes.Compare(a.key[:], b.key[:]) })
	slices.SortFunc(set.deletes, func(a, b [keySize]byte) int { return bytes.Compare(a[:], b[:]) })
	set.order.Unlock()
	return boltfile.Update(db, path, func(tx *bbolt.Tx) error {
		sessions := tx.Bucket(sessionsBucket)
		sessions.FillPercent = fillPercent
		for _, k := range set.deletes {
			if err := sessions.Delete(k[:]); err != nil {
				return err
			}
		}
		for _, w := range set.writes {
			if err := sessions.Put(w.key[:], recordOf(w.key, w.value)); err != nil {
				return err
			}
		}
		return set.commitMeta(tx.Bucket(metaBucket))
	})
}

func (set *flushSet) commitMeta(meta *bbolt.Bucket) error {
	for _, id := range set.dead {
		if err := meta.Delete(clientSessionKey(id)); err != nil {
			return err
		}
	}
	for id, value := range set.clientSessions {
		if err := putMeta(meta, clientSessionKey(id), value); err != nil {
			return err
		}
	}
	if set.generations != nil {
		if err := putMeta(meta, generationsKey, set.generations); err != nil {
			return err
		}
	}
	if set.databases != nil {
		if err := putMeta(meta, databasesKey, set.databases); err != nil {
			return err
		}
	}
	if set.keySets != nil {
		if err := putMeta(meta, keySetsKey, set.keySets); err != nil {
			return err
		}
	}
	if set.hash != 0 {
		if err := putMeta(meta, hashKey, appendIntegers(nil, set.hash)); err != nil {
			return err
		}
	}
	if set.terms != nil {
		if err := putMeta(meta, termsKey, set.terms); err != nil {
			return err
		}
	}
	if set.format != nil {
		if err := meta.Put(formatKey, set.format); err != nil {
			return err
		}
	}
	if err := putMeta(meta, clockKey, set.clock[:]); err != nil {
		return err
	}
	return putMeta(meta, appliedKey, set.applied[:])
}
