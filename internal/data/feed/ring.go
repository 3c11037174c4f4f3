// Package feed keeps the most recent events of a store in memory, for WATCH requests. The state machine of raftstore
// and store.Memory each own one [Ring].
//
// A store groups its events into entries, such as the entries of the Raft log. Each entry has an index and a stamp. The
// invariants are:
//
//  1. The ring holds every event after its floor, in order, and no event before it. The floor only moves forward,
//     except in [Ring.Reset].
//  2. The events of an entry become visible together, in [Ring.Commit].
//  3. A stamp identifies an entry together with all entries before it. The stamp of an index without an entry is the
//     stamp of the latest entry before that index. [Ring.Read] refuses a position with any other stamp.
//  4. Bytes in a chunk are never overwritten. So a reader scans without the lock, and never delays the writer.
//
// # Design
//
// WATCH is a linearizable read that waits for the events after a position (raftstore/feed.go). A position holds an
// entry's index, a number within that entry, and the stamp. Every node derives the same events from the Raft log, and a
// node's stamps differ from those of another cluster, and from those before a recovery; see events.go in package state.
//
// Servers keep no subscriptions, so a failover is the proxy's ordinary retry of a read, and a slow watcher delays
// nobody. Pushing events would need its own flow control, heartbeats and resumption. A write copies its key into the
// ring, and wakes only the watchers whose filters match.
//
// A published message is a part of a transaction that causes an event and stores nothing. It therefore gets atomicity,
// exactly-once retries and encryption from the write path.
package feed

import (
	"encoding/binary"
	"math"
	"math/bits"
	"runtime/debug"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
)

const (
	// maxRingBytes limits the memory of a ring, unless the process has a low memory limit; see DefaultBytes.
	maxRingBytes = 32 << 20
	// MaxEntryBytes is the total of [EventBytes] that one entry may have, which is about two messages of the maximum
	// size. A larger entry could push its own start out of a ring, and every watcher would then miss events.
	MaxEntryBytes = 2 * wire.MaxChange
	// minRingBytes is enough memory for the largest entry, and for the entries around it.
	minRingBytes = MaxEntryBytes + 1<<20
	// sealAllowance is the most that encryption may add to a message, in bytes.
	sealAllowance = 56
	// privateAllowance is the most that a node may add to the name of a channel to make the channel private, in bytes.
	privateAllowance = 88
	// chunkBytes is the minimum capacity of a chunk; see chunkCapacity.
	chunkBytes = 16 << 10
	// maxPendingBytes is the largest buffer for uncommitted events that a ring keeps for reuse.
	maxPendingBytes = 256 << 10

	// MaxAge is how long a ring keeps an event at most.
	MaxAge = time.Minute
	// ageInterval is how often a ring discards old events.
	ageInterval = MaxAge / 6
)

// endOfEntry is the number in a position that is after all events of its entry.
const endOfEntry = math.MaxUint32

// DefaultBytes returns the usual size limit of a ring: 32 MiB, or less if the process has a low memory limit.
func DefaultBytes() int {
	return int(max(minRingBytes, min(maxRingBytes, debug.SetMemoryLimit(-1)/16)))
}

// A Ring is a bounded buffer of recent events. It has one writer: Add, AddMessage, Commit and Reset must not be called
// concurrently with each other. All other methods are safe for concurrent use.
type Ring struct {
	maxBytes int

	// pending holds the encoded events of the entry that is not committed yet, and pendingKinds holds their kinds. Only
	// the writer uses these fields.
	pending      []byte
	pendingKinds wire.Kinds

	mu      sync.Mutex
	chunks  []*chunk      // oldest first
	last    wire.Position // position of the newest event or entry; the floor if there is no chunk
	stats   Stats
	waiters ilist.List[waiter, *waiter]
	timer   *time.Timer // calls age; nil while there is no chunk
	period  int         // number of times that the timer has fired
	closed  bool

	spareBytes   int // see SetSpare
	largestEntry int // the most bytes of events that one entry has had
}

// A chunk holds consecutive records. A record is either the start of an entry or an event:
//
//	entry  u8 entryTag, u64 index, u64 stamp
//	event  u8 number of the kind's bit, u8 database (plus sealedBit for a sealed message), u16 key length,
//	       u32 data length, key, data
//
// Ring.mu guards the fields buf, events and next.
type chunk struct {
	start  wire.Position // position before the first record
	period int           // value of Ring.period when the chunk was created
	buf    []byte
	events int
	next   *chunk
}

const (
	entryTag    = 0xff
	sealedBit   = 0x80
	entrySize   = 1 + 8 + 8
	eventHeader = 1 + 1 + 2 + 4
)

// An event is a decoded event record. Its key and data alias the record.
type event struct {
	kind      wire.Kinds
	db        uint8
	sealed    bool
	key, data []byte
}

// decode decodes the event record at the start of b into e, and returns the record's size.
func (e *event) decode(b []byte) (size int) {
	keyEnd := eventHeader + int(binary.LittleEndian.Uint16(b[2:]))
	size = keyEnd + int(binary.LittleEndian.Uint32(b[4:]))
	*e = event{kind: 1 << b[0], db: b[1] &^ sealedBit, sealed: b[1]&sealedBit != 0, key: b[eventHeader:keyEnd]}
	if size > keyEnd {
		e.data = b[keyEnd:size:size]
	}
	return size
}

// EventBytes returns an upper bound for the memory that the event of the part p needs in a ring.
func EventBytes(p *wire.Part) int {
	size := eventHeader + len(p.Key) + len(p.Notifications)
	if p.Do == wire.DoPublish {
		size += len(p.Value) + sealAllowance + privateAllowance
	}
	return size
}

// Stats describes a ring.
type Stats struct {
	Events  int    // number of events in memory
	Bytes   int    // memory that the events occupy
	Waiting int    // number of watchers that are waiting for an event
	Missed  uint64 // number of reads that were refused with wire.Missed
}

// NewRing returns an empty ring that uses at most maxBytes. Its floor is the end of the entry with the given index and
// stamp. The caller must close the ring after use.
func NewRing(maxBytes int, index, stamp uint64) *Ring {
	return &Ring{maxBytes: maxBytes, spareBytes: maxBytes,
		last: wire.Position{Index: index, Stamp: stamp, Number: endOfEntry}}
}

// Add adds an event about a record or a session to the current entry. It copies key, and the codes of the
// event's keyspace notifications.
func (r *Ring) Add(kind wire.Kinds, db uint8, key []byte, codes ...byte) { r.add(kind, db, key, codes) }

// AddMessage adds a published message to the current entry. It copies channel and data. sealed says that data is
// encrypted; see [Ring.Read].
func (r *Ring) AddMessage(db uint8, channel, data []byte, sealed bool) {
	if sealed {
		db |= sealedBit
	}
	r.add(wire.Published, db, channel, data)
}

func (r *Ring) add(kind wire.Kinds, db uint8, key, data []byte) {
	b := append(r.pending, byte(bits.TrailingZeros16(uint16(kind))), db)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(key)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(data)))
	r.pending = append(append(b, key...), data...)
	r.pendingKinds |= kind
}

// Pending reports whether events were added since the last Commit.
func (r *Ring) Pending() bool { return len(r.pending) > 0 }

// Commit ends the current entry, which may have no events, and wakes the watchers that want its events. index must be
// greater than the index of every earlier entry.
func (r *Ring) Commit(index, stamp uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.appendEntry(index, stamp)
		r.wakeMatching()
	}
	r.pending = r.pending[:0]
	r.pendingKinds = 0
	if cap(r.pending) > maxPendingBytes {
		r.pending = nil
	}
}

func (r *Ring) appendEntry(index, stamp uint64) {
	r.largestEntry = max(r.largestEntry, len(r.pending))
	c := r.chunkFor(entrySize, nil)
	c.buf = binary.LittleEndian.AppendUint64(append(c.buf, entryTag), index)
	c.buf = binary.LittleEndian.AppendUint64(c.buf, stamp)
	r.last = wire.Position{Index: index, Stamp: stamp}
	var e event
	for b := r.pending; len(b) > 0; {
		size := e.decode(b)
		c = r.chunkFor(size, b)
		c.buf, b = append(c.buf, b[:size]...), b[size:]
		c.events++
		r.stats.Events++
		r.last.Number++
	}
}

// chunkFor returns the chunk to which a record of the given size must be appended. If the record is an event, events
// holds that event and the entry's later events. If chunkFor adds a chunk, it discards the oldest chunks that exceed
// the size limit.
func (r *Ring) chunkFor(size int, events []byte) *chunk {
	var tail *chunk
	if n := len(r.chunks); n > 0 {
		if tail = r.chunks[n-1]; tail.period == r.period && size <= cap(tail.buf)-len(tail.buf) {
			return tail
		}
	}
	c := &chunk{start: r.last, period: r.period, buf: make([]byte, 0, chunkCapacity(events))}
	if tail != nil {
		tail.next = c
	}
	r.chunks = append(r.chunks, c)
	for r.stats.Bytes += cap(c.buf); r.stats.Bytes > r.limit() && len(r.chunks) > 1; {
		r.discardOldest()
	}
	if r.timer == nil {
		r.timer = time.AfterFunc(ageInterval, r.age)
	}
	return c
}

// chunkCapacity returns the capacity of a new chunk for the first of the encoded events. It ends with a whole event, so
// that a large entry wastes no memory between its chunks.
func chunkCapacity(events []byte) int {
	var e event
	size := 0
	for size < chunkBytes && size < len(events) {
		size += e.decode(events[size:])
	}
	return max(size, chunkBytes)
}

func (r *Ring) discardOldest() {
	r.stats.Bytes -= cap(r.chunks[0].buf)
	r.stats.Events -= r.chunks[0].events
	r.chunks[0] = nil
	r.chunks = r.chunks[1:]
}

// age discards the chunks that would be older than MaxAge at its next call.
func (r *Ring) age() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.period++
	for len(r.chunks) > 0 && r.period-r.chunks[0].period >= int(MaxAge/ageInterval) {
		r.discardOldest()
	}
	if len(r.chunks) == 0 {
		r.timer = nil
	} else {
		r.timer.Reset(ageInterval)
	}
}

// Reset discards all events, and moves the floor to the end of the entry with the given index and stamp. Call it when
// the store's contents were replaced without events, as by a snapshot.
func (r *Ring) Reset(index, stamp uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.discardAll()
	r.last = wire.Position{Index: index, Stamp: stamp, Number: endOfEntry}
}

// Close discards all events and wakes all watchers. Later reads fail with wire.Disconnected.
func (r *Ring) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.discardAll()
	if r.timer != nil {
		r.timer.Stop()
	}
}

// discardAll discards all events and wakes all watchers.
func (r *Ring) discardAll() {
	r.chunks = nil
	r.stats.Bytes = 0
	r.stats.Events = 0
	for w := r.waiters.First(); w != nil; w = r.waiters.First() {
		r.wake(w)
	}
}

// Floor returns the position after which the ring holds all events.
func (r *Ring) Floor() wire.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.chunks) == 0 {
		return r.last
	}
	return r.chunks[0].start
}

// Stats returns the ring's current statistics.
func (r *Ring) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

// SessionKind returns the kind of event for a session that corresponds to the given kind for a record.
func SessionKind(kind wire.Kinds) wire.Kinds {
	switch kind {
	case wire.Stored:
		return wire.SessionAdded
	case wire.Expired:
		return wire.SessionExpired
	case wire.Evicted:
		return wire.SessionEvicted
	case wire.Emptied:
		return wire.SessionsEmptied
	}
	return wire.SessionRemoved
}

// KindOf returns the kind of event that the part p causes when it is committed. p must name a record. If p deletes a
// record that turns out to be missing, the actual event has the kind wire.Notified, and occurs only if p has keyspace
// notifications.
func KindOf(p *wire.Part) wire.Kinds {
	switch {
	case p.Do.SetsExpiry():
		return wire.Stored
	case p.Do != wire.DoErase:
		return wire.Notified
	case p.Moved:
		return wire.Moved
	}
	return wire.Deleted
}
