// Package hostcache remembers the IP addresses of host names, so that nodes and proxies keep reaching each other while
// DNS is down or slow. The technique is known as serve-stale (RFC 8767). The rules are:
//
//  1. A lookup runs in the background, and continues when its callers give up. A name has at most one lookup in flight.
//  2. An answer replaces the name's addresses. A failure of any kind, even "no such host", leaves them unchanged.
//  3. A caller waits briefly for a fresh answer, so that a working name server decides as usual. Without an answer, it
//     uses stale addresses: those of the last answer, and then the last address that accepted a connection.
//  4. A connection to a stale address is closed if the next answer does not list that address, because the address may
//     belong to another server by then.
//  5. An address is never an identity. Callers still verify who responds.
package hostcache

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/system"
)

const (
	// freshFor is how long the result of a lookup is used without starting another lookup.
	freshFor = time.Second
	// lookupTimeout ends a lookup that hangs. It is far longer than a resolver's own timeouts.
	lookupTimeout = 2 * time.Minute
	// maxNames limits the number of names in a Cache, because other nodes choose some of them.
	maxNames = 1024
	// maxAddresses limits the number of addresses per name.
	maxAddresses = 256
)

var (
	errNoAddress = errors.New("host name has no IP address")
	errFull      = errors.New("too many host names are being resolved")
)

// A Resolver looks up the IP addresses of a host name. [net.Resolver] implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// A Cache resolves host names and remembers their addresses. It is safe for concurrent use.
//
// Its methods take a host name and an IP version, which is 4, 6, or 0 for either.
type Cache struct {
	resolver Resolver
	log      *slog.Logger
	created  time.Time
	ctx      context.Context // ctx is canceled by Close.
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu      sync.Mutex
	entries map[name]*entry
	file    file
}

// A name is the key of an entry in a Cache: a host name and an IP version.
type name struct {
	Host    string `json:"host"`
	Version int    `json:"ip_version,omitempty"`
}

// A record is the part of a Cache's entry that is saved to disk.
type record struct {
	name
	Addresses []netip.Addr `json:"addresses"`       // Addresses is the last answer. It is never modified in place.
	Worked    netip.Addr   `json:"worked,omitzero"` // Worked is the last address that accepted a connection.
}

// An entry holds what is known about one name. Cache.mu guards it.
type entry struct {
	record
	lookup *lookup       // lookup is the latest lookup, or nil if there was none.
	moved  chan struct{} // moved is closed and replaced when the set of addresses changes.
	// stale holds the newest connections that were opened without a fresh DNS answer. The next answer closes those
	// whose address it lacks.
	stale []connection
	// probing is set while the other IP version is being tried in the background; see ipversion.go.
	probing atomic.Bool
}

// A lookup is one query to the resolver.
type lookup struct {
	began time.Time
	done  chan struct{} // done is closed once ended and err are set.
	ended time.Time
	err   error
}

// New returns an empty Cache. If resolver is nil, the system's is used. If log is nil, nothing is logged.
func New(resolver Resolver, log *slog.Logger) *Cache {
	if resolver == nil {
		resolver = system.Current()
	}
	c := &Cache{resolver: resolver, log: cmp.Or(log, slog.New(slog.DiscardHandler)), created: time.Now(),
		entries: make(map[name]*entry)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close cancels the lookups and probes in flight, and waits for them and for any write of the file. It may be called
// twice. A Cache that has nothing in flight holds no resources.
func (c *Cache) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.wg.Wait()
}

// IsName reports whether host is a name that must be resolved, rather than an IP address or empty.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// Lookup resolves host now, and waits for the answer until ctx is done. If there is no answer, Lookup returns an error
// together with the addresses of the last answer, if any. The caller must not modify the result.
func (c *Cache) Lookup(ctx context.Context, host string, version int) ([]netip.Addr, error) {
	e, l, err := c.refresh(host, version, 0)
	if err != nil {
		return nil, err
	}
	err = l.wait(ctx, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	return e.Addresses, err
}

// refresh returns the entry for host and its latest lookup. It starts a new lookup unless one is in flight or has ended
// less than maxAge ago.
func (c *Cache) refresh(host string, version int, maxAge time.Duration) (*entry, *lookup, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, nil, net.ErrClosed
	}
	key := name{strings.ToLower(host), version}
	e := c.entries[key]
	if e == nil {
		if len(c.entries) >= maxNames && !c.evict() {
			return nil, nil, errFull
		}
		e = c.add(record{name: key})
	}
	if last := e.lookup; last == nil || !last.ended.IsZero() && time.Since(last.ended) >= maxAge {
		l := &lookup{began: time.Now(), done: make(chan struct{})}
		e.lookup = l
		c.wg.Go(func() { c.resolve(e, l, last != nil && last.err != nil) })
	}
	return e, e.lookup, nil
}

// add creates the entry for r. The caller holds c.mu.
func (c *Cache) add(r record) *entry {
	e := &entry{record: r, moved: make(chan struct{})}
	c.entries[r.name] = e
	return e
}

// evict deletes one entry that has no lookup in flight, and reports whether there was one. It prefers a name that never
// accepted a connection. The caller holds c.mu.
func (c *Cache) evict() bool {
	var victim *entry
	for _, e := range c.entries {
		isIdle := e.lookup == nil || !e.lookup.ended.IsZero()
		neverWorked := !e.Worked.IsValid()
		if isIdle && (victim == nil || neverWorked) {
			victim = e
		}
	}
	if victim != nil {
		delete(c.entries, victim.name)
	}
	return victim != nil
}

// resolve runs the lookup l and stores its result in e. failing says whether the previous lookup failed.
func (c *Cache) resolve(e *entry, l *lookup, failing bool) {
	addresses, err := c.query(e.name)
	var wrong []connection
	c.mu.Lock()
	known, moved := len(e.Addresses) > 0, err == nil && !sameAddresses(e.Addresses, addresses)
	if err == nil {
		if moved {
			close(e.moved)
			e.moved, c.file.dirty = make(chan struct{}), true
		}
		wrong = slices.DeleteFunc(e.stale, func(s connection) bool { return slices.Contains(addresses, s.ip) })
		e.Addresses, e.stale = addresses, nil
		c.save()
	}
	l.ended, l.err = time.Now(), err
	c.mu.Unlock()
	close(l.done)
	switch {
	case !known || c.ctx.Err() != nil:
		// Log nothing here. If the name has never been resolved, the callers report the failure.
	case err != nil && !failing:
		c.log.Warn("cannot resolve a host name; using its last known address", "host", e.Host, "error", err)
	case moved:
		c.log.Info("the host name has new addresses", "host", e.Host, "addresses", addresses)
	case err == nil && failing:
		c.log.Info("the host name resolves again", "host", e.Host)
	}
	for _, s := range wrong {
		s.conn.Close()
	}
}

// query asks the resolver for the addresses of n. It returns at least one address, or an error.
func (c *Cache) query(n name) (addresses []netip.Addr, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, lookupTimeout)
	defer cancel()
	found, err := c.resolver.LookupNetIP(ctx, map[int]string{0: "ip", 4: "ip4", 6: "ip6"}[n.Version], n.Host)
	if err == nil && len(found) == 0 {
		err = errNoAddress
	}
	for _, ip := range found[:min(len(found), maxAddresses)] {
		addresses = append(addresses, ip.Unmap())
	}
	return addresses, err
}

// sameAddresses reports whether a and b hold the same addresses, in any order.
func sameAddresses(a, b []netip.Addr) bool {
	return slices.Equal(slices.SortedFunc(slices.Values(a), netip.Addr.Compare),
		slices.SortedFunc(slices.Values(b), netip.Addr.Compare))
}

// candidates returns the addresses to try for e, in order. fresh reports whether they come from a recent DNS answer.
// The caller holds Cache.mu.
func (e *entry) candidates() (addresses []netip.Addr, fresh bool) {
	fresh = !e.lookup.ended.IsZero() && e.lookup.err == nil
	addresses = slices.Clone(e.Addresses)
	if !fresh && e.Worked.IsValid() && !slices.Contains(addresses, e.Worked) {
		addresses = append(addresses, e.Worked)
	}
	return addresses, fresh
}

// wait blocks until the lookup of host has ended or ctx is done, and returns the error of whichever came first.
func (l *lookup) wait(ctx context.Context, host string) error {
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
		return &net.DNSError{Name: host, Err: "no response from the name server yet", UnwrapErr: ctx.Err(),
			IsTimeout: true}
	}
}

// await waits for the DNS lookup l of the entry e. If e has a last known address for which usable returns true, await
// waits only until the time until, and ignores a failed lookup (rule 3 of the package comment).
func (c *Cache) await(ctx context.Context, e *entry, l *lookup, until time.Time, usable func(netip.Addr) bool) error {
	c.mu.Lock()
	addresses, _ := e.candidates()
	c.mu.Unlock()
	if !slices.ContainsFunc(addresses, usable) {
		return l.wait(ctx, e.Host)
	}
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	_ = l.wait(ctx, e.Host)
	return nil
}
