package store

import (
	"bytes"
	"container/heap"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/wire"
)

// Memory is a [Keyspace] that keeps sessions and records in this process only, as the original dc_server does with
// sessions. At its limit it drops the session that expires soonest, or such a record if no session is left. Make one
// with [NewMemory].
type Memory struct {
	limit int
	start time.Time // all times are counted from start, on the monotonic clock

	reservations reservation.Table

	mu               sync.RWMutex
	items            map[itemKey]*item
	queues           [3]expiryQueue // of sessions, of the clients' records, of internal records
	internal         internalkey.Usage
	databases        [wire.Databases]database
	keySets          [wire.Databases]uint64 // how often a write has created or deleted a key; see keySet
	lastSeq          uint64                 // the seq that was given last
	expired          uint64                 // items dropped when they expired
	evicted          uint64                 // items dropped before, because of the limit
	evictedRecords   uint64                 // how many of these were records
	bytes            uint64                 // of ids, keys and data
	timer            *time.Timer
	timerDue         time.Duration // when the timer fires; 0 when it is not set
	closed           bool
	noExpirySessions int // sessions that never expire
}

// A name is a session's id or a record's key.
type itemKey struct {
	space uint8 // 0 has the sessions, db+1 the records of a database
	id    string
}

func (n *itemKey) isRecord() bool { return n.space > 0 }

// internal reports whether n names an internal record; see package internalkey.
func (n *itemKey) isInternal() bool { return n.isRecord() && internalkey.Is(n.id) }

// An item is a session or a record.
type item struct {
	itemKey
	data   []byte
	flags  uint32
	kind   wire.Type
	expiry time.Duration
	// seq is a record's version; of items that expire together, the one with the lowest goes first. It is the time in
	// microseconds, or more: a client may have a version from before a restart, and must not replace a later record.
	seq        uint64
	index      int  // in its queue
	keepExpiry bool // for put: the expiry is that of the item before

	position          uint64 // of a record, in the order of Scan
	ilist.Links[item]        // in its bucket there
}

// never is the expiry of a record without one.
const never = time.Duration(math.MaxInt64)

const (
	// sweepDelay is how long the memory of an expired session may be kept. One timer serves all sessions that expire
	// within.
	sweepDelay = 500 * time.Millisecond
	// sweepBatch is how many sessions are dropped under one hold of the mutex.
	sweepBatch = 4096
)

var (
	_ Keyspace    = (*Memory)(nil)
	_ NonBlocking = (*Memory)(nil)
	_ Counter     = (*Memory)(nil)
)

// NewMemory makes a store of at most limit sessions and records; 0 means no limit. Close the store after use.
func NewMemory(limit int) *Memory {
	return &Memory{limit: limit, start: time.Now(), items: make(map[itemKey]*item)}
}

// NonBlocking reports whether op can be answered without waiting. Only changes of records ever wait: while a
// transaction that kept losing conflicts has reserved records.
func (m *Memory) NonBlocking(op Op) bool { return op != Put && op != Erase || m.reservations.Empty() }

// Add implements [Store]. At the limit, the session that expires soonest is dropped, even if that is the new one.
func (m *Memory) Add(_ context.Context, id, data []byte, timeout time.Duration) error {
	if err := wire.CheckAdd(id, data, timeout); err != nil {
		return err
	}
	_, err := m.put(&item{itemKey: itemKey{id: string(id)}, data: bytes.Clone(data)}, timeout,
		wire.Condition{If: wire.IfAbsent})
	return err
}

// Put implements [Records].
func (m *Memory) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (version uint64, err error) {
	if err := wire.CheckStore(key, &r); err != nil {
		return 0, err
	}
	delay, err := m.awaitReservations(ctx, wire.Part{Do: wire.DoStore, Key: key})
	defer delay.Done()
	if err != nil {
		return 0, err
	}
	x, timeout := newRecordItem(0, key, &r)
	return m.put(x, timeout, c)
}

// itemOf makes the item that has a record.
func newRecordItem(db uint8, key []byte, r *wire.Record) (x *item, timeout time.Duration) {
	if timeout = r.Timeout; timeout == 0 {
		timeout = never
	}
	return &item{itemKey: itemKey{db + 1, string(key)}, data: bytes.Clone(r.Value), flags: r.Flags, kind: r.Type,
		keepExpiry: r.KeepExpiry}, timeout
}

// put stores an item if the condition holds.
func (m *Memory) put(x *item, timeout time.Duration, c wire.Condition) (version uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return 0, wire.Disconnected
	}
	now := m.now()
	if err := m.check(x.itemKey, c, now); err != nil {
		return 0, err
	}
	if x.isInternal() && !m.internal.Allows(m.growth(x.itemKey, len(x.data))) {
		return 0, ErrFull
	}
	x.seq = m.nextVersion(now)
	m.replace(x, timeout, now)
	for m.overLimit() {
		victim := m.evictionVictim(now)
		if m.expireOrEvict(victim, now); victim == x && x.isRecord() { // somebody may count on it
			return 0, ErrFull
		}
	}
	m.schedule()
	return x.seq, nil
}

// growth returns how the store's usage changes when the item n gets a value of size bytes.
func (m *Memory) growth(n itemKey, size int) internalkey.Usage {
	if old := m.items[n]; old != nil {
		return internalkey.Usage{Bytes: size - len(old.data)}
	}
	return internalkey.Usage{Records: 1, Bytes: len(n.id) + size}
}

// clientItems returns the number of sessions and records that count towards the limit.
func (m *Memory) clientItems() int { return len(m.items) - m.internal.Records }

func (m *Memory) overLimit() bool { return m.limit > 0 && m.clientItems() > m.limit }

// check tells whether a condition holds. It drops an item that has expired.
func (m *Memory) check(n itemKey, c wire.Condition, now time.Duration) error {
	old := m.items[n]
	if old != nil && old.expiry <= now {
		m.expireOrEvict(old, now)
		old = nil
	}
	switch {
	case old != nil:
		return c.Check(old.seq)
	case c.If == wire.IfPresent || c.If == wire.IfVersion:
		return wire.NotOK
	}
	return nil
}

// version gives the next version.
func (m *Memory) nextVersion(now time.Duration) uint64 {
	m.lastSeq = max(m.lastSeq+1, uint64(m.start.Add(now).UnixMicro()))
	return m.lastSeq
}

// replace stores an item in place of the one with its name, if there is one.
func (m *Memory) replace(x *item, timeout, now time.Duration) {
	x.expiry = now + min(timeout, never-now)
	if old := m.items[x.itemKey]; old != nil {
		if x.keepExpiry {
			x.expiry = old.expiry
		}
		m.drop(old)
	} else {
		m.keySetChanged(x.itemKey)
	}
	m.items[x.itemKey] = x
	m.bytes += x.size()
	if x.isInternal() {
		m.internal.Add(1, int(x.size()))
	}
	if x.isRecord() {
		m.databases[x.space-1].add(x)
	} else if x.expiry == never {
		m.noExpirySessions++
	}
	heap.Push(m.queueOf(x), x)
}

// Get implements [Store].
func (m *Memory) Get(_ context.Context, id []byte) ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x, err := m.lookup(itemKey{0, string(id)})
	if err != nil {
		return nil, err
	}
	return x.data, nil
}

// Load implements [Records].
func (m *Memory) Load(_ context.Context, key []byte, value bool) (wire.Record, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x, err := m.lookup(itemKey{1, string(key)})
	switch {
	case err != nil:
		return wire.Record{}, err
	case x.kind != wire.TypeString:
		return wire.Record{}, wire.OtherType
	}
	return x.toRecord(value, m.now()), nil
}

// loaded is the record that an item has.
func (x *item) toRecord(value bool, now time.Duration) wire.Record {
	r := wire.Record{Flags: x.flags, Version: x.seq, Type: x.kind}
	if value {
		r.Value = x.data
	}
	if x.expiry != never {
		r.Timeout = max(x.expiry-now, 1)
	}
	return r
}

// Remove implements [Store].
func (m *Memory) Remove(_ context.Context, id []byte) error {
	return m.remove(itemKey{0, string(id)}, wire.Condition{})
}

// Erase implements [Records].
func (m *Memory) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	delay, err := m.awaitReservations(ctx, wire.Part{Do: wire.DoErase, Key: key})
	defer delay.Done()
	if err != nil {
		return err
	}
	return m.remove(itemKey{1, string(key)}, c)
}

func (m *Memory) remove(n itemKey, c wire.Condition) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	x, err := m.lookup(n)
	if err != nil {
		return err
	}
	if err := c.Check(x.seq); err != nil {
		return err
	}
	m.drop(x)
	m.keySetChanged(n)
	return nil
}

// Clear implements [Records].
func (m *Memory) Clear(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return wire.Disconnected
	}
	m.flushDatabase(0)
	return nil
}

// empty deletes the records of a database, except the internal records that survive a flush.
func (m *Memory) flushDatabase(db uint8) {
	if functions := m.items[itemKey{db + 1, internalkey.Functions}]; functions != nil {
		m.drop(functions)
	}
	rest := slices.DeleteFunc(m.queues[1], func(x *item) bool {
		if x.space == db+1 {
			m.unindex(x)
		}
		return x.space == db+1
	})
	m.queues[1] = rest
	for i, x := range rest {
		x.index = i
	}
	heap.Init(&m.queues[1])
	if m.databases[db].total == 0 {
		m.databases[db] = database{} // frees the buckets
	}
	m.keySets[db]++
}

// Have implements [Store].
func (m *Memory) Have(_ context.Context, id []byte) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, err := m.lookup(itemKey{0, string(id)})
	return err
}

// Len is the number of live sessions and records, without internal records.
func (m *Memory) Len() int {
	for {
		m.mu.Lock()
		more := m.sweep()
		n := m.clientItems()
		m.mu.Unlock()
		if !more {
			return n
		}
	}
}

// Expiring is the number of live sessions and records that have an expiry.
func (m *Memory) Expiring() int {
	m.Len() // drops what has expired
	m.mu.RLock()
	defer m.mu.RUnlock()
	n := len(m.queues[0]) - m.noExpirySessions
	for i := range m.databases {
		n += m.databases[i].records - m.databases[i].noExpiry
	}
	return n
}

// Close forgets all sessions; every call from then on is answered Disconnected.
func (m *Memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	if m.timer != nil {
		m.timer.Stop()
	}
	clear(m.items)
	m.bytes, m.noExpirySessions, m.internal = 0, 0, internalkey.Usage{}
	m.queues = [3]expiryQueue{}
	m.databases = [wire.Databases]database{}
	return nil
}

func (m *Memory) now() time.Duration { return time.Since(m.start) }

// live finds an item that has not expired. The caller holds mu, at least for reading.
func (m *Memory) lookup(n itemKey) (*item, error) {
	if m.closed {
		return nil, wire.Disconnected
	}
	x := m.items[n]
	if x == nil || x.expiry <= m.now() {
		return nil, wire.NotOK
	}
	return x, nil
}

// Size implements [Counter]. There is no limit of bytes.
func (m *Memory) Size() (bytes, limit uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.bytes - uint64(m.internal.Bytes), 0
}

// Dropped is how many items have been dropped because they expired, and because there were too many.
func (m *Memory) Dropped() (expired, evicted uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.expired, m.evicted
}

// EvictedRecords implements [Counter].
func (m *Memory) EvictedRecords() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.evictedRecords
}

// dropOld drops an item that nobody has removed.
func (m *Memory) expireOrEvict(x *item, now time.Duration) {
	if x.expiry <= now {
		m.expired++
	} else {
		m.evicted++
		if x.isRecord() {
			m.evictedRecords++
		}
	}
	m.drop(x)
}

func (m *Memory) drop(x *item) {
	m.unindex(x)
	heap.Remove(m.queueOf(x), x.index)
}

// forget takes an item out of items, but not out of its queue.
func (m *Memory) unindex(x *item) {
	delete(m.items, x.itemKey)
	m.bytes -= x.size()
	if x.isInternal() {
		m.internal.Add(-1, -int(x.size()))
	}
	if x.isRecord() {
		m.databases[x.space-1].remove(x)
	} else if x.expiry == never {
		m.noExpirySessions--
	}
}

func (x *item) size() uint64 { return uint64(len(x.id) + len(x.data)) }

func (m *Memory) queueOf(x *item) *expiryQueue {
	if x.isInternal() {
		return &m.queues[2]
	}
	if x.isRecord() {
		return &m.queues[1]
	}
	return &m.queues[0]
}

// next is the item that expires first, nil if there is none.
func (m *Memory) nextToExpire() (first *item) {
	for _, q := range m.queues {
		if len(q) > 0 && (first == nil || q[0].expiry < first.expiry) {
			first = q[0]
		}
	}
	return first
}

// leastWorth is the item that goes first at the limit: one that has expired, or a session as long as there is one. A
// record may be a lock, which somebody counts on, however soon it expires.
func (m *Memory) evictionVictim(now time.Duration) *item {
	if x := m.nextToExpire(); x.expiry <= now {
		return x
	}
	if len(m.queues[0]) == 0 {
		return m.queues[1][0]
	}
	return m.queues[0][0]
}

// sweep drops expired items, a batch at most, and tells whether there are more.
func (m *Memory) sweep() (more bool) {
	now := m.now()
	for n := 0; ; n++ {
		x := m.nextToExpire()
		if x == nil || x.expiry > now {
			return false
		}
		if n == sweepBatch {
			return true
		}
		m.expireOrEvict(x, now)
	}
}

// schedule sets the timer for soon after the first item expires.
func (m *Memory) schedule() {
	x := m.nextToExpire()
	if x == nil || x.expiry == never {
		return
	}
	due := x.expiry + sweepDelay
	if m.timerDue != 0 && m.timerDue < due+sweepDelay/2 {
		return
	}
	m.timerDue = due
	if m.timer == nil {
		m.timer = time.AfterFunc(due-m.now(), m.expire)
	} else {
		m.timer.Reset(due - m.now())
	}
}

func (m *Memory) expire() {
	for more := true; more; {
		m.mu.Lock()
		m.timerDue = 0
		more = m.sweep()
		if !more && !m.closed {
			m.schedule()
		}
		m.mu.Unlock()
	}
}

// An expiryQueue is a heap, for container/heap, with the item that expires next at its front.
type expiryQueue []*item

func (q expiryQueue) Len() int { return len(q) }

func (q expiryQueue) Less(i, j int) bool {
	if q[i].expiry != q[j].expiry {
		return q[i].expiry < q[j].expiry
	}
	return q[i].seq < q[j].seq
}

func (q expiryQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *expiryQueue) Push(x any) {
	i := x.(*item)
	i.index = len(*q)
	*q = append(*q, i)
}

func (q *expiryQueue) Pop() any {
	old := *q
	n := len(old) - 1
	x := old[n]
	old[n] = nil
	*q = old[:n]
	return x
}
