package state

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// Options of a Machine; zero values mean the defaults.
type Options struct {
	FlushInterval time.Duration // how long a change may stay in memory only; 300ms
	FlushBytes    int           // session data that start a flush before that; 1 MiB
	HoldBytes     int           // data in memory beyond which Apply waits for the flusher; 32 MiB, MaxInt: never
	CacheBytes    int           // of the cache; 32 MiB, or a sixteenth of the process's memory limit if that is less

	// Failed is called once, from a goroutine of the Machine, when the file can't be written or a log entry can't be
	// read. The process must end: the log has everything, and the next start replays it. Failed does not call Close.
	Failed func(error)
	// Full, if not nil, is called with the error when the disk is too full for a flush, and with nil when it has been
	// made up for. Meanwhile changes are kept in memory.
	Full func(error)
	// Flushed, if not nil, is told of each flush: how long it took, and how many sessions were written and deleted.
	Flushed func(took time.Duration, writes, deletes int)
	// Received, if not nil, is told before a file that another node has sent takes the place of the machine's. An error
	// is that of Install.
	Received func() error
	// Dropped, if not nil, is told how many sessions an entry has dropped because they have expired, and how many it
	// has pushed out before, and how many of these were records. Apply calls it with the machine locked: it must be
	// quick.
	Dropped func(expired, evicted, records int)
}

func (o Options) withDefaults() Options {
	o.FlushInterval = cmp.Or(o.FlushInterval, 300*time.Millisecond)
	o.FlushBytes = cmp.Or(o.FlushBytes, 1<<20)
	o.HoldBytes = cmp.Or(o.HoldBytes, 32<<20)
	o.CacheBytes = cmp.Or(o.CacheBytes, int(min(32<<20, debug.SetMemoryLimit(-1)/16)))
	if o.Failed == nil {
		o.Failed = func(error) {}
	}
	if o.Full == nil {
		o.Full = func(error) {}
	}
	return o
}

// ErrClosed is returned by calls on a closed Machine, and to an Apply that waited when it was closed.
var ErrClosed = errors.New("state machine is closed")

var errAbandoned = errors.New("state machine is abandoned")

// A Machine is the state machine. Apply, Advance and Install are called by one goroutine at a time; everything else
// may be called by any number at once.
type Machine struct {
	path string
	opts Options

	mu                 sync.RWMutex
	c                  contents
	db                 *bbolt.DB
	dirty              changes // since the last flush
	unflushedBytes     int     // bytes of session data in memory only, those being flushed included
	cache              *cache
	progress           *sync.Cond // on mu: more is in the file, the disk is full, or the machine has failed or closed
	plainOps           uint64     // see PlainOps
	flushed            uint64     // the applied index in the file
	full               error      // why a flush waits for room on the disk
	sweepCursor        []byte     // the session in the file from which sweep goes on
	retiredGenerations int        // generations that were given up
	err                error      // why nothing more is applied, flushed or read; ErrClosed after Close

	checkpoints []Checkpoint // are the running hashes of recent entries, by ascending index
	inFlight    *flushSet    // is being written, or nil
	audit       *Audit       // waits for its log entry, or is nil

	streams   map[*stream]struct{} // under way
	replacing bool                 // no new ones: the file is about to be replaced

	verified atomic.Pointer[verifiedSnapshot] // of the file that Check has read last; nil: none, or installed

	compacting *compaction // under way, or its old file not closed yet; nil: none

	flushMu          sync.Mutex    // held by whoever flushes or replaces the file; before mu
	journal          *compaction   // is told what flushes change; nil: none; under flushMu
	wake             chan struct{} // somebody waits for a flush
	thresholdReached chan struct{} // there are FlushBytes to write
	stop             chan struct{}
	done             chan struct{}
	closing          chan struct{} // closed by Hurry
	once             sync.Once     // of closing
}

// Open opens the state file at path, or creates it, reads it, and starts the flusher.
func Open(path string, opts Options) (*Machine, error) {
	if err := fsutil.Remove(path + compactSuffix); err != nil { // a crash has left it
		return nil, err
	}
	c, empty, err := read(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	db, err := openFile(path, empty)
	if err != nil {
		return nil, err
	}
	m := &Machine{
		path:             path,
		opts:             opts.withDefaults(),
		c:                c,
		db:               db,
		flushed:          c.applied,
		wake:             make(chan struct{}, 1),
		thresholdReached: make(chan struct{}, 1),
		stop:             make(chan struct{}),
		closing:          make(chan struct{}),
		streams:          make(map[*stream]struct{}),
		done:             make(chan struct{}),
	}
	m.cache = newCache(m.opts.CacheBytes)
	m.resetCheckpoints()
	m.progress = sync.NewCond(&m.mu)
	go m.flusher()
	return m, nil
}

// Hurry has flushes fail rather than wait for room on a full disk, from now on: the machine is about to be closed, and
// whoever waits for a flush must end before that.
func (m *Machine) BeginShutdown() { m.once.Do(func() { close(m.closing) }) }

// Close flushes what is in memory, stops the flusher and closes the file. It may be called twice.
func (m *Machine) Close() error {
	m.BeginShutdown()
	m.mu.Lock()
	if errors.Is(m.err, ErrClosed) {
		m.mu.Unlock()
		<-m.done
		return nil
	}
	failed := m.err
	m.mu.Unlock()

	var err error
	if failed == nil {
		err = m.Flush()
	}
	m.mu.Lock()
	if errors.Is(m.err, ErrClosed) { // two at once
		m.mu.Unlock()
		<-m.done
		return nil
	}
	m.err = ErrClosed
	m.progress.Broadcast()
	m.mu.Unlock()
	close(m.stop)
	<-m.done

	m.closeStreams()
	m.stopCompacting()
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	return errors.Join(err, m.db.Close())
}

// Abandon closes the machine as a crash would: what is only in memory is lost.
func (m *Machine) CloseWithoutFlush() error {
	m.mu.Lock()
	if m.err == nil {
		m.err = errAbandoned
	}
	m.progress.Broadcast()
	m.mu.Unlock()
	return m.Close()
}

// Apply applies one log entry and returns a status for each of its operations. An entry that is already part of the
// state is skipped and gives nil. An error means that the entry can't be read, or that the machine has failed before:
// then it applies nothing more, the file stays as it is, and reads fail.
func (m *Machine) Apply(index, term uint64, data []byte) ([]entry.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.mustFlush() && m.err == nil {
		m.requestFlush()
		m.progress.Wait()
	}
	if m.err != nil {
		return nil, m.err
	}
	if index <= m.c.applied {
		return nil, nil
	}
	m.enterTerm(term)
	before := m.c.level
	results, err := m.applyEntry(data)
	if err != nil {
		// A part of the entry may have been applied in memory. That part must not get into the file.
		m.err = fmt.Errorf("log entry %d: %w", index, err)
		m.requestFlush() // so that the flusher reports the error
		return nil, m.err
	}
	m.advance(index, term)
	m.extendHash(index, term, data, before)
	m.startAudit()
	if m.dirty.bytes > m.opts.FlushBytes {
		notify(m.thresholdReached)
	}
	return results, nil
}

// mustFlush tells whether Apply must wait until more is in the file, or gone from it.
func (m *Machine) mustFlush() bool {
	return m.unflushedBytes > m.opts.HoldBytes || m.c.hasGarbage && m.c.free < minFreeGenerations && m.opts.HoldBytes < math.MaxInt
}

func (m *Machine) applyEntry(data []byte) ([]entry.Result, error) {
	h, ops, err := entry.ParseHeader(data)
	if err != nil {
		return nil, err
	}
	m.c.level = max(m.c.level, int(h.Version))
	last := m.c.stamp
	m.c.stamp = max(last, min(h.Stamp, max(last+entry.LeapStep, entry.LastLeap)))
	m.c.clientSessions.advanceClock(m.c.stamp - last)
	m.expireStaged()
	m.evict(m.surplus(h, maxDropsPerEntry-m.expire(), 0))

	results := make([]entry.Result, h.Count)
	var op entry.Op
	for i := range results {
		if ops, err = entry.NextOp(ops, &op); err != nil {
			return nil, fmt.Errorf("operation %d: %w", i, err)
		}
		results[i] = m.apply(&op, h)
	}
	return results, entry.End(ops)
}

// Level is the cluster's, as of the last entry that was applied; see package level.
func (m *Machine) Level() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.level
}

// Advance notes that the log has come to an entry that does not concern sessions.
func (m *Machine) Advance(index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.c.applied && m.err == nil {
		m.enterTerm(term)
		m.advance(index, term)
	}
}

func (m *Machine) advance(index, term uint64) {
	m.c.applied, m.c.appliedTerm = index, term
	m.dirty.any = true
}

// apply carries out one operation. If its result is on record, apply returns that result instead. If its client
// session is unknown, the operation may have been carried out before, and is refused.
func (m *Machine) apply(op *entry.Op, h entry.Header) entry.Result {
	if op.Kind == entry.Session {
		return entry.Result{Status: m.c.clientSessions.open(op.Origin)}
	}
	if op.Kind == entry.Remove {
		m.noteRemoval(op.ID)
	}
	if op.Plain() {
		m.plainOps++
	}
	o := m.c.clientSessions.touch(op.Identity)
	if o == nil {
		return entry.Result{Status: wire.Disconnected}
	}
	if r, ok := o.cachedResult(op.Counter); ok && !mutant.NoDeduplication {
		return r
	}
	var r entry.Result
	switch op.Kind {
	case entry.Stage:
		r.Status = m.applyStage(op)
	case entry.Replace:
		r = m.applyReplace(op)
	case entry.ClearRecords:
		r.Version = uint64(m.clear(Records))
	case entry.ClearSessions:
		m.unstage() // what a restore brings is older
		r.Version = uint64(m.clear(Sessions))
	case entry.Change:
		r = m.applyChange(op, h)
	default:
		r = m.applyWrite(op, h)
	}
	o.record(op.Counter, r)
	return r
}

// change stores or deletes an item if the operation's condition holds.
func (m *Machine) applyWrite(op *entry.Op, h entry.Header) entry.Result {
	in, stores, cond := Sessions, op.Kind == entry.Add, op.If
	if stores {
		cond.If = wire.IfAbsent
	}
	if op.OnRecord() {
		in, stores = Records, op.Kind == entry.Store
	}
	s := m.c.spaces[in]
	found := m.current(s, op.ID)
	if found == 0 {
		if !stores || cond.If == wire.IfPresent || cond.If == wire.IfVersion {
			return entry.Result{Status: wire.NotOK}
		}
	} else if status, bad := cond.Check(versionOf(s.index.at(found).seq)).(wire.Status); bad &&
		!(mutant.AnyVersion && status == wire.OtherVersion) {
		return entry.Result{Status: status}
	}
	expiry := m.expiry(op)
	if op.Keep && found != 0 {
		expiry = s.index.at(found).expiry
	}
	if stores && op.Sealed && !covers(op.Data, op.Lasts(), expiry) {
		return entry.Result{Status: SealAgain}
	}
	if found != 0 && op.Reseal {
		return entry.Result{Version: m.reseal(s, found, op.ID, op.Data, op.Sealed)}
	}
	if op.Kind == entry.Store && expiry > m.c.stamp {
		n := demand{first: never}
		m.require(&n, op.ID, op.Data, expiry)
		if found != 0 {
			n.replaced = []itemRef{{s, found}}
		}
		if !m.fits(h, &n) {
			return entry.Result{Status: NotKept}
		}
	}
	if !stores {
		m.drop(s, found)
		m.keySetChanged(in)
		return entry.Result{}
	}
	if op.Kind == entry.Store {
		m.syncVersionsToTime()
	}
	r := entry.Result{Version: m.add(s, found, op, expiry)}
	if found == 0 {
		m.keySetChanged(in)
	}
	if op.Kind == entry.Add {
		r.Version = 0 // which nobody needs
	}
	m.evict(m.surplus(h, 2, 2*(len(op.ID)+len(op.Data)))) // twice what was added, so that a large surplus shrinks
	return r
}

// current gives the item with that id, or 0. One that is over is dropped.
func (m *Machine) current(s *space, id []byte) ref {
	r := s.index.find(id)
	if r != 0 && m.expired(s, r) {
		m.drop(s, r)
		m.countDropped(1, 0, 0)
		return 0
	}
	return r
}

// NotKept says that a record was not stored, as it would be evicted at once: the store is full of records that expire
// later.
const NotKept wire.Status = 197

// SealAgain is the status of an Add whose data are sealed under the key of an epoch that is over before the session
// expires, or too long after that. The session is not added, and can be sealed again.
const SealAgain wire.Status = 199

// covers tells whether data are sealed under the right key for this expiry. lasts is entry.Lasts of their timeout.
func covers(data []byte, lasts bool, expiry uint64) bool {
	if lasts {
		expiry = seal.Forever
	}
	ok, err := seal.Covers(data, expiry)
	return ok && err == nil
}

// expiry is when what the operation stores expires.
func (m *Machine) expiry(op *entry.Op) uint64 {
	if op.Kind == entry.Store && op.Timeout == 0 {
		return never
	}
	return m.c.stamp + op.Timeout
}

// add stores an item in the place of old, which is 0 if its id is not there.
func (m *Machine) add(s *space, old ref, op *entry.Op, expiry uint64) (version uint64) {
	x := item{record: op.Kind == entry.Store, sealed: op.Sealed, flags: op.Flags, id: op.ID, data: op.Data}
	if expiry <= m.c.stamp { // over at once, as an Add can be: the next entry's stamp may be the same
		return versionOf(m.nextSeq(s.generation))
	}
	return versionOf(m.store(s, old, x, expiry))
}

// store puts an item into a space, in the place of the one with its id, which is 0 if there is none, and has the next
// flush write it.
func (m *Machine) store(s *space, r ref, x item, expiry uint64) (seq uint64) {
	seq = m.nextSeq(s.generation)
	m.storeAs(s, r, x, expiry, seq)
	return seq
}

// storeAs is store with a given sequence number.
func (m *Machine) storeAs(s *space, r ref, x item, expiry, seq uint64) {
	ring := m.c.rings.of(x)
	next := metadata{expiry: expiry, seq: seq, flags: x.flags, ring: ring, kind: x.kind}
	if r == 0 {
		r = s.index.insert(x.id, next, len(x.data))
	} else {
		m.releaseValue(s, r)
		s.index.replace(r, next, len(x.data))
	}
	s.setValue(r, x)
	s.sealedBy[ring]++
	m.unflushedBytes += len(x.data)
	m.dirty.adds = append(m.dirty.adds, added{r, seq})
	m.dirty.bytes += len(x.data)
}

// setValue keeps the new value of the item r in memory.
func (s *space) setValue(r ref, x item) {
	value := makeValue(x)
	s.unflushed[r] = value
	if s.index.at(r).internal {
		s.internal[string(x.id)] = value
	}
}

// reseal gives a record the same value, sealed anew. Its version and its key in the file stay.
func (m *Machine) reseal(s *space, r ref, key, data []byte, sealed bool) (version uint64) {
	x := s.index.at(r)
	more := len(data)
	switch x.place {
	case inMemory:
		more -= int(x.size)
	case onDisk: // deleted first, as the record may be gone before the next flush
		m.cache.invalidate(x.seq)
		m.dirty.deletes = append(m.dirty.deletes, sessionKey(x.expiry, x.seq))
		fallthrough
	case flushing:
		m.dirty.adds = append(m.dirty.adds, added{r, x.seq})
	}
	m.unflushedBytes += more
	m.dirty.bytes += more
	now := item{record: true, sealed: sealed, flags: x.flags, kind: x.kind, id: key, data: data}
	s.setValue(r, now)
	s.sealedBy[x.ring]--
	x.place, x.ring = inMemory, m.c.rings.of(now)
	s.sealedBy[x.ring]++
	s.index.resize(r, len(data))
	return versionOf(x.seq)
}

// drop removes an item.
func (m *Machine) drop(s *space, r ref) {
	m.releaseValue(s, r)
	delete(s.unflushed, r)
	if s.index.at(r).internal {
		delete(s.internal, string(s.index.appendID(nil, r)))
	}
	s.index.remove(r)
}

// leave has the next flush remove an item from the file, where the index will have another or none. If a flush is
// writing the item, that flush notices at its end that the item is gone.
func (m *Machine) releaseValue(s *space, r ref) {
	x := s.index.at(r)
	s.sealedBy[x.ring]--
	switch x.place {
	case inMemory:
		n := len(dataOf(s.unflushed[r]))
		m.unflushedBytes -= n
		m.dirty.bytes -= n
	case onDisk:
		m.cache.invalidate(x.seq)
		m.dirty.deletes = append(m.dirty.deletes, sessionKey(x.expiry, x.seq))
	}
}

// maxDropsPerEntry is the most sessions that one entry drops because they have expired or the limit was lowered. The next
// entries drop the rest: a million at once would block the machine for seconds. Reads never return expired sessions,
// dropped or not.
const maxDropsPerEntry = 4096

func (m *Machine) expire() (dropped int) {
	for ; dropped < maxDropsPerEntry; dropped++ {
		s, r := m.c.next()
		if r == 0 || !m.expired(s, r) {
			break
		}
		m.drop(s, r)
	}
	m.countDropped(dropped, 0, 0)
	return dropped
}

// over tells whether an item has expired.
func (m *Machine) expired(s *space, r ref) bool { return s.index.at(r).expiry <= m.c.stamp }

// SetAside sees to it that the file can grow by so many bytes however full the disk gets, if it can. It returns how
// much can be applied without taking more room on the disk; less than 0 if what has been applied, and is only in
// memory yet, will take more. An error is why there is not more room.
func (m *Machine) Preallocate(bytes int64) (room int64, err error) {
	m.mu.RLock()
	db, held := m.db, m.unflushedBytes
	m.mu.RUnlock()
	room, err = boltfile.SetAside(m.path, bytes, db.Stats())
	return room - flushAmplification*int64(held), err
}

// flushAmplification times the session data that a flush writes is what it may take in the file: pages that are not full, and
// new ones for those that it changes.
const flushAmplification = 2

// Flushed is the applied index that the file holds, and the file's size in bytes.
func (m *Machine) Flushed() (index uint64, size int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.flushed, fileSize(m.db)
}
