// Package proxycache holds the records that the leader has granted to a proxy. Package lease has the protocol and the
// numbered invariants. This package sends no requests: package proxy does.
package proxycache

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	// entryBytes is the memory of an entry, without its key and value.
	entryBytes = 240
	// One value may take 1/valueDivisor of the cache.
	valueDivisor = 8
)

// A Conn identifies a connection to a server. A lease holds only for the connection that has renewed it, because
// another connection may lead to other data.
type Conn any

// A Cache is the holder's side of package lease. Create one with [New]. It is safe for concurrent use, and no method
// blocks.
type Cache struct {
	used tick.Signal // signaled by a read while the cache is idle

	mu       sync.Mutex
	clock    func() time.Duration // All times of a Cache are readings of this clock.
	entries  map[lease.ID]*entry
	lru      ilist.List[entry, *entry]
	maxBytes int64
	history  history
	lease    leaseState
	stats    Stats
}

// An entry is created before its record is requested, and is filled only if it is still in the cache (invariant 3).
type entry struct {
	ilist.Links[entry]
	id     lease.ID
	name   store.Name
	usedAt time.Duration

	isFilled   bool
	hasValue   bool        // false if only the metadata were read, or if the value is too large
	isTooLarge bool        // whether the value is too large for the cache
	record     wire.Record // A missing record has the version 0.
	expiry     uint64      // a lower bound of the expiry in log time, or 0 if the record does not expire
}

func (e *entry) size() int64 { return int64(entryBytes + len(e.name.Key) + cap(e.record.Value)) }

// New returns an empty cache whose entries take at most maxBytes.
func New(maxBytes int64) *Cache {
	return &Cache{used: tick.NewSignal(), clock: bootTime, entries: make(map[lease.ID]*entry), maxBytes: maxBytes}
}

// Of returns the cache of a *proxy.Proxy.
func Of(proxy any) *Cache { return extension.As[interface{ ProxyCache() *Cache }](proxy).ProxyCache() }

// SetClock replaces the clock by which leases end. Tests call it before the first read.
func (c *Cache) SetClock(clock func() time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock = clock
}

// Split returns a new, empty cache that gets half of the memory of c, and has the same clock.
func (c *Cache) Split() *Cache {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxBytes /= 2
	c.shrink()
	other := New(c.maxBytes)
	other.clock = c.clock
	return other
}

// A Read names the records that a client wants. Their databases must be cached, and their keys must not be reserved.
type Read struct {
	Conn   Conn // the proxy's active connection
	Names  []store.Name
	Values bool // whether the client needs the values
}

// Lookup sets records to the records of r, and returns nil, if the cache has all of them. They are then all current at
// one instant during the call, and the caller must not modify their values. Otherwise the caller must request all
// records from the server, and call [Miss.Done].
func (c *Cache) Lookup(r Read, records []wire.Record) *Miss {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock()
	c.noteUse(now)
	why, isHit := c.find(r, records, now)
	if isHit {
		c.noteHit(r.Names, now)
		return nil
	}
	c.stats.Misses[why] += uint64(len(r.Names))
	return c.newMiss(r, now)
}

// Exists reports whether the cache shows that the record n exists. If it returns true, the lookup counts as a hit.
func (c *Cache) Exists(conn Conn, n store.Name) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, names := c.clock(), []store.Name{n}
	var records [1]wire.Record
	if _, isHit := c.find(Read{Conn: conn, Names: names}, records[:], now); !isHit || records[0].Version == 0 {
		return false
	}
	c.noteUse(now)
	c.noteHit(names, now)
	return true
}

// Peek is like Lookup, but has no effect on the cache. It reports whether the lookup would be a hit.
func (c *Cache) Peek(r Read, records []wire.Record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isHit := c.find(r, records, c.clock())
	return isHit
}

// find sets records to the records of r if it can use all of them at the time now. Otherwise it says why not.
func (c *Cache) find(r Read, records []wire.Record, now time.Duration) (why Reason, isHit bool) {
	logTime, isValid := c.lease.logTimeAt(r.Conn, now)
	if !isValid {
		return NoLease, false
	}
	valueBytes := 0
	for i, n := range r.Names {
		id := lease.IDOf(n.DB, n.Key)
		e := c.entries[id]
		switch isKnown := e != nil && e.isFilled && e.name == n; {
		case !c.lease.databases.Has(n.DB):
			return NoLease, false
		case !isKnown && c.history.isWrittenOften(id):
			return WrittenOften, false
		case isKnown && r.Values && e.isTooLarge:
			return TooLarge, false
		case !isKnown, r.Values && !e.hasValue:
			return Cold, false
		case e.expiry != 0 && e.expiry <= logTime+uint64(lease.ExpiryMargin.Milliseconds()):
			if !mutant.UseExpiringRecords {
				return Expiring, false
			}
		}
		records[i] = e.record
		if e.expiry > logTime {
			records[i].Timeout = time.Duration(e.expiry-logTime) * time.Millisecond
		}
		if !r.Values {
			records[i].Value = nil
		}
		valueBytes += len(records[i].Value)
	}
	return TooLarge, valueBytes <= store.MaxRead
}

func (c *Cache) noteHit(names []store.Name, now time.Duration) {
	c.stats.Hits += uint64(len(names))
	for _, n := range names {
		e := c.entries[lease.IDOf(n.DB, n.Key)]
		c.history.noteRead(e.id)
		e.usedAt = now
		c.lru.Remove(e)
		c.lru.Push(e)
	}
}

// A Miss is a read that the cache could not answer.
type Miss struct {
	c       *Cache
	values  bool
	ids     []lease.ID
	entries []*entry // nil unless the read asks for grants
}

// newMiss counts r as a read of its records. If all of them are worth a grant, it creates their entries. A grant of
// only some would delay writes, but not make this read a hit.
func (c *Cache) newMiss(r Read, now time.Duration) *Miss {
	m := &Miss{c: c, values: r.Values, ids: make([]lease.ID, len(r.Names))}
	wantsGrants := c.lease.conn == r.Conn
	for i, n := range r.Names {
		m.ids[i] = lease.IDOf(n.DB, n.Key)
		wantsGrants = wantsGrants && c.history.isWorthAGrant(m.ids[i])
		c.history.noteRead(m.ids[i])
	}
	if !wantsGrants {
		return m
	}
	m.entries = make([]*entry, len(r.Names))
	for i, n := range r.Names {
		if e := c.entries[m.ids[i]]; e == nil || e.name != n {
			c.drop(e)
			// The key may be a part of a larger string.
			c.add(&entry{id: m.ids[i], name: store.Name{DB: n.DB, Key: strings.Clone(n.Key)}, usedAt: now})
		}
		m.entries[i] = c.entries[m.ids[i]]
	}
	c.shrink()
	return m
}

// WantsGrants reports whether the caller must send the read as a READ with the flag lease.Hold.
func (m *Miss) WantsGrants() bool { return m.entries != nil }

// Done takes the server's response, and copies the granted records into the cache. records is nil if the read has
// failed.
func (m *Miss) Done(records []wire.Record, g lease.Grants) {
	c := m.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range records {
		c.history.noteVersion(m.ids[i], records[i].Version)
	}
	for i, e := range m.entries {
		if mutant.KeepOvertakenRead && c.entries[e.id] == nil {
			c.add(e)
		}
		isGranted := g.Holder != 0 && g.Holder == c.lease.holder && g.Granted[i]
		switch {
		case c.entries[e.id] != e: // A recall has overtaken the response.
		case isGranted:
			c.fill(e, records[i], m.values, g.Time)
		case !e.isFilled:
			c.drop(e)
		}
	}
	c.shrink()
}

// fill stores in e the record r, which was read after the given log time. values says whether the read has asked for
// the value.
func (c *Cache) fill(e *entry, r wire.Record, values bool, logTime uint64) {
	hasValue := r.Version == 0 || values && !r.LeftOut
	if e.isFilled && e.record.Version == r.Version && !hasValue {
		return
	}
	c.stats.Bytes -= e.size()
	e.isTooLarge = int64(len(r.Value)) > min(wire.MaxValue, c.maxBytes/valueDivisor)
	e.isFilled, e.hasValue = true, hasValue && !e.isTooLarge
	e.record, e.expiry = r, 0
	e.record.Value, e.record.LeftOut = nil, false
	if e.hasValue {
		e.record.Value = slices.Clip(bytes.Clone(r.Value)) // Readers share the value, and may append to it.
	}
	if r.Timeout != 0 {
		e.expiry = logTime + uint64(r.Timeout.Milliseconds())
	}
	c.stats.Bytes += e.size()
}

func (c *Cache) add(e *entry) {
	c.entries[e.id] = e
	c.lru.Push(e)
	c.stats.Bytes += e.size()
}

// drop removes e, which may be nil.
func (c *Cache) drop(e *entry) {
	if e != nil {
		delete(c.entries, e.id)
		c.lru.Remove(e)
		c.stats.Bytes -= e.size()
	}
}

// shrink removes the least recently used entries until the cache is within its limit.
func (c *Cache) shrink() {
	for c.stats.Bytes > c.maxBytes {
		c.drop(c.lru.First())
	}
}

// dropDatabases removes the entries of the given databases.
func (c *Cache) dropDatabases(databases dblist.Set) {
	for id, e := range c.entries {
		if databases.Has(id.DB()) {
			c.drop(e)
		}
	}
}

// DropUnused removes the entries that have not been used for lease.Retention. No recall removes an expired record, or
// reaches an idle proxy.
func (c *Cache) DropUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.lru.First(); e != nil && c.clock()-e.usedAt > lease.Retention; e = c.lru.First() {
		c.drop(e)
	}
}
