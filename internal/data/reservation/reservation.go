// Package reservation keeps optimistic transactions from starving. A transaction that keeps losing conflicts reserves
// the records (keys) that it reads, and the store delays other writes to those records until the transaction has
// committed.
//
// A reservation is a lease on a phase-fair lock (Brandenburg and Anderson, 2009), with these invariants:
//
//  1. Reservations affect only timing. Correctness comes from the commit's version checks, so a reservation may expire,
//     be refused, or be lost when the leader changes.
//  2. All records of a reservation are granted at once, and overlapping reservations are granted in order of arrival.
//     So there is no deadlock.
//  3. The writes that a reservation has delayed finish before the next reservation of those records is granted. So
//     reservations cannot starve ordinary writes.
//
// Reservations need no new request type. A [Marker] is the name of a record that never exists. A READ with
// store.ToChange that includes a marker reserves the other records of that READ. A commit that includes a check of the
// marker belongs to the holder and is not delayed. A store that does not support reservations sees only a missing
// record.
package reservation

import (
	"context"
	"crypto/rand"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
)

const (
	// MaxLease is the maximum duration of a reservation.
	MaxLease = 10 * time.Second
	// maxDrain is how long a released reservation may keep the next reservation waiting, so that the writes it had
	// delayed can finish first.
	maxDrain = time.Second
	// maxReservations and maxNames limit the number of reservations and of reserved records per database, so that
	// one application cannot use up another's. A request that would exceed either limit reserves nothing.
	maxReservations = 1 << 10
	maxNames        = 1 << 16

	// markerPrefix starts the key of every reservation [Marker]. It begins with the prefix of distcache's internal
	// keys, so Redis and memcached clients cannot forge a marker.
	markerPrefix = internalkey.Prefix + "reserve\x00"
)

// A Name identifies a record. It converts to and from store.Name.
type Name struct {
	DB  uint8
	Key string
}

// A Marker identifies a reservation. It is sent in read and commit requests, encoded as the name of a nonexistent
// record.
type Marker struct {
	token string
	lease time.Duration // lease is how long the reservation should last. Zero asks for it to be released.
}

// NewMarker returns a unique marker that requests a reservation for the duration of lease.
func NewMarker(lease time.Duration) Marker {
	return Marker{rand.Text(), max(lease, time.Millisecond)}
}

// Release returns a Marker that asks the store to cancel m's reservation. To send it, include its Name in a read that
// has the flag store.ToChange.
func (m Marker) Release() Marker { return Marker{token: m.token} }

// Name encodes m as a record name: markerPrefix, the token, a colon and the lease duration in milliseconds.
func (m Marker) Name() Name {
	return Name{Key: markerPrefix + m.token + ":" + strconv.FormatInt(m.lease.Milliseconds(), 10)}
}

// IsMarker reports whether key encodes a reservation [Marker] instead of naming a real record.
func IsMarker(key string) bool {
	_, ok := parseMarker(Name{Key: key})
	return ok
}

// parseMarker decodes a record name produced by [Marker.Name]. It returns false if n is not a marker.
func parseMarker(n Name) (Marker, bool) {
	rest, ok := strings.CutPrefix(n.Key, markerPrefix)
	if !ok {
		return Marker{}, false
	}
	token, number, _ := strings.Cut(rest, ":")
	ms, err := strconv.ParseUint(number, 10, 32)
	return Marker{token, min(time.Duration(ms)*time.Millisecond, MaxLease)}, err == nil
}

// A Table holds the reservations of one store. The zero value is an empty table. It is safe for concurrent use.
type Table struct {
	size atomic.Int64 // the total number of records in all queued reservations

	mu sync.Mutex
	// queue holds all reservations, oldest first, whether they are waiting or granted. A released reservation stays
	// until the writes that it delayed have finished.
	queue   []*reservation
	granted map[Name]*reservation // the current holder of each reserved record
}

type reservation struct {
	token string
	names map[Name]struct{}
	// db is 1 plus the highest database in names, or 0 if names has only internal records, which belong to no client.
	db int
	// timer first releases the reservation when its time is up. It is then reused to limit how long the next
	// reservation waits for the writes that this reservation delayed.
	timer   *time.Timer
	delayed int // delayed counts the unfinished writes that had to wait for this reservation.
	// released is closed when the reservation is released or expires, which lets the waiting writes proceed.
	released chan struct{}
	removed  chan struct{} // closed when the reservation has left the queue
}

// Empty reports whether there are no reservations. It is cheap enough to be called before every write.
func (t *Table) Empty() bool { return t.size.Load() == 0 }

// Request handles the reservation request, if any, in a read that has the flag store.ToChange. names lists the records
// of that read.
//
// If one of the names is a [Marker], the first result is true. A marker with a duration of zero releases its
// reservation. Any other marker blocks until the remaining names are reserved or ctx is done. The second result is true
// if a reservation was granted.
func (t *Table) Request(ctx context.Context, names iter.Seq[Name]) (marked, granted bool) {
	var marker Marker
	for n := range names {
		if marker, marked = parseMarker(n); marked {
			break
		}
	}
	switch {
	case !marked:
		return false, false
	case marker.lease == 0:
		t.releaseToken(marker.token)
		return true, false
	}
	r, earlier := t.enqueue(marker, names)
	if r == nil {
		return true, false
	}
	for _, other := range earlier {
		select {
		case <-other.removed:
		case <-ctx.Done():
			t.releaseToken(marker.token)
			return true, false
		}
	}
	return true, t.grant(r, marker.lease)
}

// enqueue adds a reservation of names to the queue, and returns it with the earlier reservations that overlap it. It
// returns nil if the table is full, or if a reservation with the same token is already queued (a retried request).
func (t *Table) enqueue(marker Marker, names iter.Seq[Name]) (r *reservation, earlier []*reservation) {
	r = &reservation{token: marker.token, names: make(map[Name]struct{}), released: make(chan struct{}),
		removed: make(chan struct{})}
	for n := range names {
		r.names[n] = struct{}{}
		if !internalkey.Is(n.Key) || n.Key == virtualkey.KeySet {
			r.db = max(r.db, 1+int(n.DB))
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	count, size := 1, len(r.names)
	for _, other := range t.queue {
		if other.db == r.db {
			count, size = count+1, size+len(other.names)
		}
	}
	if count > maxReservations || size > maxNames || t.find(r.token) != nil {
		return nil, nil
	}
	for _, other := range t.queue {
		if r.overlaps(other) {
			earlier = append(earlier, other)
		}
	}
	t.queue = append(t.queue, r)
	t.size.Add(int64(len(r.names)))
	return r, earlier
}

func (r *reservation) overlaps(other *reservation) bool {
	if len(other.names) < len(r.names) {
		r, other = other, r
	}
	for n := range r.names {
		if _, ok := other.names[n]; ok {
			return true
		}
	}
	return false
}

// find returns the reservation with the token, or nil. The caller holds mu.
func (t *Table) find(token string) *reservation {
	if i := slices.IndexFunc(t.queue, func(r *reservation) bool { return r.token == token }); i >= 0 {
		return t.queue[i]
	}
	return nil
}

// grant gives the reservation r exclusive access to its records for the given duration. It returns false if r was
// released while it was waiting.
func (t *Table) grant(r *reservation, lease time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if isClosed(r.released) {
		return false
	}
	if t.granted == nil {
		t.granted = make(map[Name]*reservation)
	}
	for n := range r.names {
		t.granted[n] = r
	}
	r.timer = time.AfterFunc(lease, func() { t.releaseToken(r.token) })
	return true
}

// releaseToken releases the reservation identified by token, whether it is granted or still waiting.
func (t *Table) releaseToken(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.find(token)
	if r == nil || isClosed(r.released) {
		return
	}
	close(r.released)
	if r.timer != nil {
		r.timer.Stop()
		for n := range r.names {
			delete(t.granted, n)
		}
	}
	if r.delayed == 0 {
		t.remove(r)
		return
	}
	r.timer = time.AfterFunc(maxDrain, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.remove(r)
	})
}

// ReleaseAll releases all reservations, whether they are granted or still waiting.
func (t *Table) ReleaseAll() {
	t.mu.Lock()
	all := slices.Clone(t.queue)
	t.mu.Unlock()
	for _, r := range all {
		t.releaseToken(r.token)
	}
}

// remove deletes the released reservation r from the queue. It is idempotent. The caller holds mu.
func (t *Table) remove(r *reservation) {
	if isClosed(r.removed) {
		return
	}
	close(r.removed)
	if r.timer != nil {
		r.timer.Stop()
	}
	t.queue = slices.DeleteFunc(t.queue, func(other *reservation) bool { return other == r })
	t.size.Add(-int64(len(r.names)))
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A Delay tracks the reservations that a write must wait for. A nil Delay means that the write need not wait.
type Delay struct {
	table   *Table
	holders []*reservation
}

// Delay returns the reservations that a write to the named records must wait for, or nil if there are none. It does not
// block. The caller must call [Delay.Wait] before the write and [Delay.Done] after it.
func (t *Table) Delay(names iter.Seq[Name]) *Delay {
	t.mu.Lock()
	defer t.mu.Unlock()
	var holders []*reservation
	for n := range names {
		if _, isHolder := parseMarker(n); isHolder && t.granted[n] != nil {
			return nil
		}
		if r := t.granted[n]; r != nil && !slices.Contains(holders, r) {
			holders = append(holders, r)
		}
	}
	if holders == nil {
		return nil
	}
	for _, r := range holders {
		r.delayed++
	}
	return &Delay{t, holders}
}

// Wait blocks until all reservations that delay the write are released. It returns ctx's error if ctx is done first.
func (d *Delay) Wait(ctx context.Context) error {
	if d == nil {
		return nil
	}
	for _, r := range d.holders {
		select {
		case <-r.released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Done records that the delayed write has finished or was abandoned. It must be called at most once.
func (d *Delay) Done() {
	if d == nil {
		return
	}
	d.table.mu.Lock()
	defer d.table.mu.Unlock()
	for _, r := range d.holders {
		r.delayed--
		if r.delayed == 0 && isClosed(r.released) {
			d.table.remove(r)
		}
	}
}
