package state

import (
	"bytes"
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

	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/core/feed"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// Options configures a Machine. Zero values select the defaults.
type Options struct {
	FlushInterval time.Duration // FlushInterval is how long a change may stay only in memory. The default is 300 ms.
	// FlushBytes is the amount of unflushed data that triggers an early flush. The default is 1 MiB.
	FlushBytes int
	// HoldBytes is the amount of unflushed data above which Apply waits for a flush. The default is 32 MiB. With
	// math.MaxInt, Apply never waits.
	HoldBytes int
	// CacheBytes is the size of the read cache. The default is 32 MiB, or 1/16 of the process's memory limit if that is
	// less.
	CacheBytes int

	// Failed is called once, on a goroutine of the Machine, when the state file cannot be written or a log entry cannot
	// be decoded. The process must then exit; the next start replays the Raft log, so nothing is lost. Failed must not
	// call Close.
	Failed func(error)
	// Full, if not nil, is called with the error when a flush fails because the disk is full, and with nil once that
	// flush has succeeded. Changes are kept in memory meanwhile.
	Full func(error)
	// Damaged, if not nil, is called with the result of Machine.Damage when it changes. It must not call the Machine.
	Damaged func(error)
	// Flushed, if not nil, is called after each flush with its duration and the number of items written and deleted.
	Flushed func(took time.Duration, writes, deletes int)
	// Received, if not nil, is called before a snapshot from another node replaces the state file. If Received returns
	// an error, Install fails with that error.
	Received func() error
	// Dropped, if not nil, is called with the number of items that expired, the number that were evicted, and how many
	// of the evicted items were records. Apply calls it with the machine locked, so it must return quickly.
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

// ErrClosed is returned by calls on a closed Machine, and by an Apply that was blocked when the Machine was closed.
var ErrClosed = errors.New("state machine is closed")

var errAbandoned = errors.New("state machine was closed without a flush")

// A Machine is the replicated state machine. Apply, Advance and Install must not be called concurrently with each
// other. All other methods are safe for concurrent use.
type Machine struct {
	path string
	opts Options

	mu             sync.RWMutex
	c              contents
	db             *bbolt.DB
	dirty          changes // changes since the last flush
	unflushedBytes int     // bytes of item data held only in memory, including data being flushed
	cache          *cache
	// progress, which uses mu, is signaled when a flush completes, the disk fills up, or the machine fails or closes.
	progress *sync.Cond
	plainOps uint64 // plainOps counts the operations applied since Open that contained unencrypted data.
	flushed  uint64 // flushed is the index of the last log entry whose changes are in the state file.
	// touchedBytes is the total size of the values that the log entry being applied has touched.
	touchedBytes int
	owner        string // the field Owner of the operation being applied
	limited      bool   // see Limited
	// full is the error from the current flush if the disk is full or read-only, and nil otherwise.
	full         error
	garbageLimit uint64 // garbageLimit is the number of bytes that LimitGarbage has set.

	ledger    ledger // ledger holds the usage during the eviction for one write or log entry; see share.go.
	demand    demand
	evicted   [firstPages]uint64 // evicted counts the items evicted from each namespace since Open.
	lost      [firstPages]losses
	refused   [firstPages]refusals
	nearLimit bool // nearLimit is true if records may soon be evicted, so that reads cause hints.
	hints     readHints
	// sweepCursor is the key at which the search for deleted items in the state file continues.
	sweepCursor []byte
	// retiredGenerations counts how many times a namespace's contents have been discarded since Open.
	retiredGenerations int
	err                error // err, once set, fails all later applies, flushes and reads. It is ErrClosed after Close.

	checkpoints []Checkpoint // checkpoints holds the hash of the applied log as of each recent entry, oldest first.
	inFlight    *flushSet    // flush being written, or nil
	// audit is a requested audit (a hash of the whole state) that has not started yet, or nil. A log entry starts it.
	audit *Audit

	feed *feed.Ring // feed holds the recent events; see events.go.
	// messageRings holds, for each key ring, about the index of the last log entry with a message under that ring.
	messageRings map[seal.RingID]uint64
	idBuffer     []byte // idBuffer is reused for the ID of an item that is being removed.

	streams   map[*stream]struct{} // open streams that read the state file
	replacing bool                 // true while a snapshot is being installed; blocks new streams

	// verified is a received snapshot that Machine.Check has accepted and that is not installed yet, or nil.
	verified atomic.Pointer[verifiedSnapshot]

	damage      atomic.Pointer[error] // see Damage
	damageMu    sync.Mutex            // damageMu orders the calls of Options.Damaged.
	nextMembers []byte                // see SetMembers

	// compacting is the compaction in progress, or nil. It stays set until the old state file is closed.
	compacting *compaction

	// flushMu is held while the state file is flushed or replaced. It must be acquired before mu.
	flushMu sync.Mutex
	// journal is the compaction in progress, or nil. Each flush reports the keys that it changes to this compaction. It
	// is guarded by flushMu.
	journal *compaction
	// advisedDB and advisedSize are the state file and its size at the last call of adviseReads. They are guarded by
	// flushMu.
	advisedDB   *bbolt.DB
	advisedSize int64

	wake chan struct{} // wake asks the flusher goroutine to flush immediately.
	// thresholdReached tells the flusher goroutine that more than FlushBytes of data are unflushed, or that garbage
	// is waiting to be deleted.
	thresholdReached chan struct{}
	advanced         tick.Signal // advanced tells an idle flusher goroutine that an entry has been applied.
	stop             chan struct{}
	done             chan struct{}
	closing          chan struct{} // closed by BeginShutdown
	once             sync.Once     // once ensures that the closing channel is closed only once.
}

// Open opens or creates the state file at path, loads its index into memory, and starts the background flusher.
func Open(path string, opts Options) (*Machine, error) {
	// Remove any partial copy of the state file that a crash during compaction left behind.
	if err := fsutil.Remove(path + compactSuffix); err != nil {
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
		garbageLimit:     maxGarbageBytes,
		wake:             make(chan struct{}, 1),
		thresholdReached: make(chan struct{}, 1),
		advanced:         tick.NewSignal(),
		stop:             make(chan struct{}),
		closing:          make(chan struct{}),
		streams:          make(map[*stream]struct{}),
		done:             make(chan struct{}),
	}
	m.cache = newCache(m.opts.CacheBytes)
	m.hints.pending = tick.NewSignal()
	m.resetCheckpoints()
	m.feed = feed.NewRing(feed.DefaultBytes(), c.applied, m.feedStamp())
	m.messageRings = make(map[seal.RingID]uint64)
	m.progress = sync.NewCond(&m.mu)
	go m.flusher()
	return m, nil
}

// BeginShutdown makes flushes fail on a full disk instead of waiting for free space. Call it before Close, so that
// goroutines that are waiting for a flush can finish.
func (m *Machine) BeginShutdown() { m.once.Do(func() { close(m.closing) }) }

// Close flushes pending changes, stops the flusher and closes the state file. It is safe to call more than once.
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
	if errors.Is(m.err, ErrClosed) { // a concurrent Close got here first
		m.mu.Unlock()
		<-m.done
		return nil
	}
	m.err = ErrClosed
	m.progress.Broadcast()
	m.mu.Unlock()
	m.feed.Close()
	close(m.stop)
	<-m.done

	m.closeStreams()
	m.stopCompacting()
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	return errors.Join(err, m.db.Close())
}

// CloseWithoutFlush closes the machine and discards unflushed changes, as a crash would.
func (m *Machine) CloseWithoutFlush() error {
	m.mu.Lock()
	if m.err == nil {
		m.err = errAbandoned
	}
	m.progress.Broadcast()
	m.mu.Unlock()
	return m.Close()
}

// Apply applies one Raft log entry and returns a result for each of its operations. It skips an entry that has already
// been applied, and returns nil for it. It returns an error if the entry cannot be decoded or the machine has already
// failed. From then on the machine applies nothing, leaves the state file unchanged, and fails all reads.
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
	m.enterTerm(index-1, term)
	before := m.c.level
	results, err := m.applyEntry(data)
	if err != nil {
		// Stop the machine. The log entry may have been partly applied in memory, and must not reach the state file.
		m.err = fmt.Errorf("log entry %d: %w", index, err)
		m.requestFlush() // wake the flusher, which reports the error to Options.Failed
		return nil, m.err
	}
	m.advance(index, term)
	m.extendHash(index, term, data, before)
	m.feed.Commit(index, m.feedStamp())
	m.startAudit()
	if m.dirty.bytes > m.opts.FlushBytes {
		wakeUp(m.thresholdReached)
	}
	return results, nil
}

// mustFlush reports whether Machine.Apply must wait for the background flusher. There are two reasons to wait:
//   - Too much data is unflushed.
//   - Few generation numbers are free. Emptying a namespace takes one, and it becomes free again only when the flusher
//     has deleted the old items from the state file.
func (m *Machine) mustFlush() bool {
	return m.unflushedBytes > m.opts.HoldBytes ||
		m.c.hasGarbage && m.c.free < minFreeGenerations && m.opts.HoldBytes < math.MaxInt
}

func (m *Machine) applyEntry(data []byte) ([]entry.Result, error) {
	h, ops, err := entry.ParseHeader(data)
	if err != nil {
		return nil, err
	}
	m.c.level = max(m.c.level, int(h.Version))
	m.limited = h.Capacity != 0 || h.Bytes != 0
	m.touchedBytes = 0
	last := m.c.stamp
	m.c.stamp = max(last, min(h.Stamp, max(last+entry.LeapStep, entry.LastLeap)))
	m.c.clientSessions.advanceClock(m.c.stamp - last)
	m.expireStaged()
	expired := m.expire()
	m.evictionRules().evictSurplus(h, maxDropsPerEntry-expired)

	results := make([]entry.Result, h.Count)
	var op entry.Op
	for i := range results {
		if ops, err = entry.NextOp(ops, &op); err != nil {
			return nil, fmt.Errorf("operation %d: %w", i, err)
		}
		results[i] = m.apply(&op, h)
	}
	m.newDemand() // The last demand must not keep an emptied database in memory.
	m.nearLimit = m.c.namesVictims() && m.ledger.isNearLimit()
	return results, entry.End(ops)
}

// Level returns the cluster's format level as of the last applied entry; see package level.
func (m *Machine) Level() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.level
}

// Advance moves the applied index and term to a Raft log entry that has no operations for the state machine.
func (m *Machine) Advance(index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.c.applied && m.err == nil {
		m.enterTerm(index, term)
		m.advance(index, term)
	}
}

func (m *Machine) advance(index, term uint64) {
	m.c.applied, m.c.appliedTerm = index, term
	if m.nextMembers != nil {
		m.c.members = m.nextMembers
	}
	m.dirty.any = true
	m.advanced.Notify()
}

// apply executes one operation. If the operation is a retry, apply returns the recorded result instead. If its client
// session is unknown, apply refuses the operation, because it may have been executed before.
func (m *Machine) apply(op *entry.Op, h entry.Header) entry.Result {
	if m.owner = op.Owner; op.Kind == entry.Session {
		if m.isFenced(op) {
			return entry.Result{Status: RulesChanged}
		}
		return entry.Result{Status: m.c.clientSessions.open(op.Origin, op.Owner, m.c.level)}
	}
	if op.Kind == entry.Identify {
		m.c.cluster.assign(op.Origin)
		return entry.Result{}
	}
	if op.Kind == entry.Evict {
		m.applyEvict(op.Data, h)
		return entry.Result{}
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
	if m.isFenced(op) {
		return entry.Result{Status: RulesChanged}
	}
	if op.Kind == entry.Erase && op.Rules == 0 && m.c.level >= level.Owners {
		if pattern, ok := bytes.CutPrefix(op.ID, []byte(internalkey.ReleasePrefix)); ok {
			m.release(string(pattern))
		}
	}
	var r entry.Result
	switch op.Kind {
	case entry.Stage:
		r.Status = m.applyStage(op)
	case entry.Replace:
		r = m.applyReplace(op)
	case entry.ClearRecords:
		r.Version = uint64(m.clear(Records))
		m.emit(wire.Emptied, Records, nil)
	case entry.ClearSessions:
		m.unstage() // Also abort any restore in progress, which would bring back items from before the clear.
		r.Version = uint64(m.clear(Sessions))
		m.emit(wire.Emptied, Sessions, nil)
	case entry.Change:
		r = m.applyWithReplies(op, h)
	default:
		r = m.applyWrite(op, h)
	}
	o.record(op.Counter, r)
	return r
}

// applyWrite stores or deletes a single session or record, if the operation's condition holds.
func (m *Machine) applyWrite(op *entry.Op, h entry.Header) entry.Result {
	s := m.c.spaces[Sessions]
	if op.OnRecord() {
		s = m.c.spaces[Records]
	}
	stores := op.Kind == entry.Add || op.Kind == entry.Store
	old := m.current(s, op.ID)
	if old == 0 && !stores {
		return entry.Result{Status: wire.NotOK}
	}
	if status := checkWriteCondition(op, s, old); status != wire.OK {
		return entry.Result{Status: status}
	}
	expiry := m.expiry(op)
	if op.Keep && old != 0 {
		expiry = s.index.at(old).expiry
	}
	switch {
	case stores && op.Sealed && !covers(op.Data, op.Lasts(), expiry):
		return entry.Result{Status: SealAgain}
	case old != 0 && op.Reseal:
		return entry.Result{Version: m.reseal(s, old, op.ID, op.Data, op.Sealed)}
	case stores:
		return m.applyStore(op, h, itemRef{s, old}, expiry)
	}
	m.drop(s, old, wire.Deleted)
	m.keySetChanged(s.at, op.ID)
	return entry.Result{}
}

// checkWriteCondition returns wire.OK if the condition of op holds for item old of s, which is 0 if it does not exist.
func checkWriteCondition(op *entry.Op, s *space, old ref) wire.Status {
	condition := op.If
	if op.Kind == entry.Add {
		condition.If = wire.IfAbsent
	}
	if old == 0 {
		if condition.If == wire.IfPresent || condition.If == wire.IfVersion {
			return wire.NotOK
		}
		return wire.OK
	}
	status, failed := condition.Check(versionOf(s.index.at(old).seq)).(wire.Status)
	isIgnored := mutant.AnyVersion && status == wire.OtherVersion
	if !failed || isIgnored {
		return wire.OK
	}
	return status
}

// applyStore stores the item of op in old.space if the item fits, and makes room for it. old.ref is the item being
// overwritten, or 0.
func (m *Machine) applyStore(op *entry.Op, h entry.Header, old itemRef, expiry uint64) entry.Result {
	rules := m.evictionRules()
	size := len(op.ID) + len(op.Data)
	isRecord := op.Kind == entry.Store
	isLive := expiry > m.c.stamp
	if isRecord {
		if isLive && !m.fits(h, m.demandOfStore(op, old, expiry)) {
			return entry.Result{Status: NotKept}
		}
		m.syncVersionsToTime()
	} else if isLive {
		rules.admitSession(h, size)
	}
	version := m.add(old.space, old.ref, op, expiry)
	if old.ref == 0 {
		m.keySetChanged(old.at, op.ID)
	}
	rules.evictAfter(h, appliedWrite{items: 1, bytes: size, admitted: isLive, newestBefore: m.c.seq - 1})
	if !isRecord {
		return entry.Result{} // Clients do not use the versions of sessions.
	}
	return entry.Result{Version: version}
}

// demandOfStore returns the capacity that op needs to store a string in place of old, whose ref may be 0.
func (m *Machine) demandOfStore(op *entry.Op, old itemRef, expiry uint64) *demand {
	n := m.newDemand()
	m.require(n, Records, op.ID, op.Data, wire.TypeString, expiry)
	if old.ref == 0 {
		return n
	}
	n.replaced = append(n.replaced, old)
	if !m.c.isStaging(op.ID) {
		n.freed = int(old.weight(old.ref) - old.index.at(old.ref).bytes()) // the pages of a large collection
		n.growth[Records].bytes -= int64(n.freed)
	}
	return n
}

// current returns the slot of the item with the given ID, or 0. If the item has expired, current removes it and returns
// 0.
func (m *Machine) current(s *space, id []byte) ref {
	r := s.index.find(id)
	if r != 0 && m.expired(s, r) {
		m.drop(s, r, wire.Expired)
		m.countDropped(1, 0, 0)
		return 0
	}
	return r
}

// NotKept is the status of a write that was refused because a limit is reached, and eviction cannot make room.
const NotKept wire.Status = 197

// SealAgain is the status of a write whose data is encrypted (sealed) under a key that is discarded before the item
// expires, or too long afterwards. Nothing is stored; the caller can encrypt the data again and retry.
const SealAgain wire.Status = 199

// covers reports whether the key that encrypted data lives as long as an item with this expiry time, and not much
// longer. The argument lasts says that the item needs a key that is never destroyed; see entry.Lasts.
func covers(data []byte, lasts bool, expiry uint64) bool {
	if lasts {
		expiry = seal.Forever
	}
	ok, err := seal.Covers(data, expiry)
	return ok && err == nil
}

// expiry returns the expiry time, in Unix milliseconds, of the item that op stores.
func (m *Machine) expiry(op *entry.Op) uint64 {
	if op.Kind == entry.Store && op.Timeout == 0 {
		return never
	}
	return m.c.stamp + op.Timeout
}

// add stores op's item in s and returns its version. old is the item being overwritten, or 0.
func (m *Machine) add(s *space, old ref, op *entry.Op, expiry uint64) (version uint64) {
	x := item{record: op.Kind == entry.Store, sealed: op.Sealed, flags: op.Flags, id: op.ID, data: op.Data}
	if expiry <= m.c.stamp { // Do not store an item that has already expired, as happens for an Add with a TTL of 0.
		return versionOf(m.nextSeq(s.generation))
	}
	m.emit(wire.Stored, s.at, op.ID, notify.Resolve(notify.OfStore(op.Timeout != 0 && !op.Keep), old != 0)...)
	return versionOf(m.store(s, old, x, expiry))
}

// store puts x into s with a new sequence number, and queues it for the next flush. r is the item being overwritten, or
// 0.
func (m *Machine) store(s *space, r ref, x item, expiry uint64) (seq uint64) {
	if s.index.scans != nil && internalkey.IsReserved(x.id) {
		x.owner = m.owner
	}
	seq = m.nextSeq(s.generation)
	m.storeAs(s, r, x, expiry, seq)
	return seq
}

// storeAs is like store, but uses the sequence number seq.
func (m *Machine) storeAs(s *space, r ref, x item, expiry, seq uint64) {
	ring := m.c.rings.of(x)
	next := metadata{expiry: expiry, seq: seq, flags: x.flags, ring: ring, kind: x.kind,
		group: groupOf(x.kind, expiry, m.c.stamp)}
	if r == 0 {
		r = s.index.insert(x.id, next, len(x.data))
	} else {
		m.detach(s, r)
		m.releaseValue(s, r)
		s.index.replace(r, next, len(x.data))
	}
	s.attach(r)
	s.setValue(r, x)
	m.queueWrite(s, r)
}

// queueWrite counts the new version of item r, and queues it for the next flush.
func (m *Machine) queueWrite(s *space, r ref) {
	x := s.index.at(r)
	s.sealedBy[x.ring]++
	m.unflushedBytes += int(x.size)
	m.dirty.adds = append(m.dirty.adds, added{r, x.seq})
	m.dirty.bytes += int(x.size)
}

// setValue keeps the new value of the item r in memory.
func (s *space) setValue(r ref, x item) {
	value := makeValue(x)
	s.unflushed[r] = value
	delete(s.origins, r)
	if internalkey.IsReserved(x.id) {
		s.held.set(x)
	}
	if s.index.at(r).internal {
		s.internal[string(x.id)] = value
		s.noteLimit(string(x.id))
	}
}

// reseal replaces the data of record r with a re-encrypted copy of the same value. The record's version does not
// change, and neither does its position in the state file.
func (m *Machine) reseal(s *space, r ref, key, data []byte, sealed bool) (version uint64) {
	x := s.index.at(r)
	more := len(data)
	switch x.place {
	case inMemory:
		more -= int(x.size)
	// The flush will overwrite the old copy in the state file. Also queue that copy for deletion, because the record
	// may be removed before the flush and then never be written.
	case onDisk:
		m.cache.invalidate(x.seq)
		m.dirty.deletes = append(m.dirty.deletes, sessionKey(x.expiry, x.seq))
		fallthrough
	case flushing:
		m.dirty.adds = append(m.dirty.adds, added{r, x.seq})
	}
	m.unflushedBytes += more
	m.dirty.bytes += more
	now := item{record: true, sealed: sealed, flags: x.flags, kind: x.kind, id: key, data: data,
		owner: s.held.ownerOf(key)}
	s.setValue(r, now)
	s.sealedBy[x.ring]--
	x.place, x.ring = inMemory, m.c.rings.of(now)
	s.sealedBy[x.ring]++
	if s == s.forest.pages {
		s.forest.grow(s.treeOfPage(r), int64(len(data))-int64(x.size))
	}
	s.index.resize(r, len(data))
	return versionOf(x.seq)
}

// drop removes item r from s and, with the next flush, from the state file. If r is a large collection, its pages are
// removed too. The removal causes an event of the given kind, with the keyspace notifications in codes.
func (m *Machine) drop(s *space, r ref, kind wire.Kinds, codes ...notify.Code) {
	m.idBuffer = s.index.appendID(m.idBuffer[:0], r)
	m.emit(kind, s.at, m.idBuffer, codes...)
	m.detach(s, r)
	m.remove(s, r)
}

// remove is like drop, but leaves the item's tree unchanged.
func (m *Machine) remove(s *space, r ref) {
	m.releaseValue(s, r)
	delete(s.unflushed, r)
	delete(s.origins, r)
	if s.index.at(r).internal {
		key := string(s.index.appendID(nil, r))
		delete(s.internal, key)
		s.noteLimit(key)
	}
	if x := s.index.at(r); x.internal || x.staging {
		s.held.set(item{id: s.index.appendID(nil, r)})
	}
	s.index.remove(r)
}

// releaseValue discards the current value of item r, which is about to be overwritten or removed. A value in the state
// file is queued for deletion. If a flush is writing the value, finishFlush queues the deletion instead.
func (m *Machine) releaseValue(s *space, r ref) {
	x := s.index.at(r)
	s.sealedBy[x.ring]--
	switch x.place {
	case inMemory:
		n := int(x.size)
		m.unflushedBytes -= n
		m.dirty.bytes -= n
	case onDisk:
		m.cache.invalidate(x.seq)
		m.discard(sessionKey(x.expiry, x.seq), x.bytes())
	}
}

// maxDropsPerEntry limits how many expired or excess items are removed while one log entry is applied. Later entries
// remove the rest, because removing a million at once would block the machine for seconds. Reads never return expired
// items, even before their removal.
const maxDropsPerEntry = 4096

func (m *Machine) expire() (dropped int) {
	for ; dropped < maxDropsPerEntry; dropped++ {
		s, r := m.c.next()
		if r == 0 || !m.expired(s, r) {
			break
		}
		m.drop(s, r, wire.Expired)
	}
	m.countDropped(dropped, 0, 0)
	return dropped
}

// expired reports whether item r has expired as of the last applied entry's timestamp.
func (m *Machine) expired(s *space, r ref) bool { return s.index.at(r).expiry <= m.c.stamp }

// Preallocate tries to reserve disk space so that the state file can grow by bytes even if the disk fills up. It
// returns how many more bytes can be applied without needing new disk space. The result is negative if the unflushed
// data already needs more than is reserved. err says why the reservation fell short.
func (m *Machine) Preallocate(bytes int64) (room int64, err error) {
	m.mu.RLock()
	db, held := m.db, m.unflushedBytes
	m.mu.RUnlock()
	room, err = boltfile.Preallocate(m.path, bytes, db.Stats())
	return room - flushAmplification*int64(held), err
}

// flushAmplification estimates the file space that a flush needs per byte of item data. It allows for partly filled
// pages and for bbolt's copies of modified pages.
const flushAmplification = 2

// Flushed returns the applied index stored in the state file, and the file's size in bytes.
func (m *Machine) Flushed() (index uint64, size int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.flushed, fileSize(m.db)
}
