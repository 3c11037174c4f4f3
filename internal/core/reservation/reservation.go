// Package reservation keeps optimistic transactions from starving. A transaction that keeps losing conflicts reserves
// the records that it reads, and the store delays other writes to those records until the transaction has committed.
//
// A reservation is a lease on a phase-fair lock (Brandenburg and Anderson, 2009), with these rules:
//
//  1. Reservations affect only timing. The conditions of a commit decide whether it is correct, so a reservation may
//     expire, be refused, or be lost with the leader.
//  2. All records of a reservation are granted at once, and overlapping reservations in the order of their arrival. So
//     there is no deadlock.
//  3. The writes that a reservation has delayed finish before the next reservation of those records is granted. So
//     reservations cannot starve plain writes.
//
// Reservations need no request of their own. A [Marker] is the name of a record that never exists. A READ with
// store.ToChange that includes a marker reserves the other records of that READ. A commit that includes a check of the
// marker belongs to the holder and is not delayed. A server that does not know reservations sees only a missing record.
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

	"github.com/distcache/distcache/internal/base/internalkey"
)

const (
	// MaxLease is the longest time for which a reservation is granted.
	MaxLease = 10 * time.Second
	// maxDrain is how long the next reservation waits at most for the writes that the previous one delayed.
	maxDrain = time.Second
	// maxReservations and maxNames bound a Table. A request beyond either limit reserves nothing.
	maxReservations = 1 << 10
	maxNames        = 1 << 16

	// markerPrefix starts with store.OwnPrefix, so clients of the Redis and memcached protocols cannot name a marker.
	markerPrefix = internalkey.Prefix + "reserve\x00"
)

// A Name identifies a record. It converts to and from store.Name.
type Name struct {
	DB  uint8
	Key string
}

// A Marker identifies a reservation in a request.
type Marker struct {
	token string
	lease time.Duration // 0 releases the reservation
}

// NewMarker returns a unique marker that requests a reservation for the duration of lease.
func NewMarker(lease time.Duration) Marker {
	return Marker{rand.Text(), max(lease, time.Millisecond)}
}

// Release returns the marker that ends m's reservation when it is read with store.ToChange.
func (m Marker) Release() Marker { return Marker{token: m.token} }

// Name encodes m as the name of a record: the prefix, the token, a colon and the lease in milliseconds.
func (m Marker) Name() Name {
	return Name{Key: markerPrefix + m.token + ":" + strconv.FormatInt(m.lease.Milliseconds(), 10)}
}

// IsMarker reports whether key is the key of a marker.
func IsMarker(key string) bool {
	_, ok := parseMarker(Name{Key: key})
	return ok
}

// parseMarker is the inverse of [Marker.Name]. It reports whether n is a marker.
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
	size atomic.Int64 // the number of names in queue

	mu      sync.Mutex
	queue   []*reservation        // waiting, granted and draining reservations, in the order of arrival
	granted map[Name]*reservation // the current holder of each record
}

type reservation struct {
	token    string
	names    map[Name]struct{}
	timer    *time.Timer   // ends the lease, and later the draining
	delayed  int           // the number of delayed writes that have not finished
	released chan struct{} // closed when writes are no longer delayed
	removed  chan struct{} // closed when the reservation has left the queue
}

// Empty reports whether there are no reservations. It is cheap enough to be called before every write.
func (t *Table) Empty() bool { return t.size.Load() == 0 }

// Request handles the names of a READ with store.ToChange. If they include a marker, Request releases that marker's
// reservation, or waits until the other names are reserved or ctx ends. It reports whether there was a marker, and
// whether a reservation was granted.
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

// enqueue adds a reservation to the queue, and returns it with the earlier reservations that overlap it. It returns nil
// if the table is full, or if the request is a retry of one that is in the queue.
func (t *Table) enqueue(marker Marker, names iter.Seq[Name]) (r *reservation, earlier []*reservation) {
	r = &reservation{token: marker.token, names: make(map[Name]struct{}), released: make(chan struct{}),
		removed: make(chan struct{})}
	for n := range names {
		r.names[n] = struct{}{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.queue) == maxReservations || t.size.Load()+int64(len(r.names)) > maxNames || t.find(r.token) != nil {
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

// grant starts r's lease. It reports false if r was released while it waited.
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

// releaseToken ends the reservation with the token, whether it is granted or still waiting.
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

// remove takes a released reservation out of the queue. It may be called twice. The caller holds mu.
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

// A Delay is a write that has to wait for reservations. A nil Delay is a write that does not have to wait.
type Delay struct {
	table   *Table
	holders []*reservation
}

// Delay returns what a write of the named records has to wait for, or nil. It does not block. The caller calls
// [Delay.Wait] before the write and [Delay.Done] after it.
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

// Wait blocks until the reservations have ended. It returns ctx's error if ctx ends first.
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

// Done records that the write has finished or was given up. It must be called at most once.
func (d *Delay) Done() {
	if d == nil {
		return
	}
	d.table.mu.Lock()
	defer d.table.mu.Unlock()
	for _, r := range d.holders {
		if r.delayed--; r.delayed == 0 && isClosed(r.released) {
			d.table.remove(r)
		}
	}
}
