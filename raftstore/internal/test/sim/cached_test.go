package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/routing/proxycache"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Two proxies cache the database simCachedDB, on clocks that drift, while a client changes its records. The rules are:
//
//   - "held record changed": when a log entry is applied for the first time, no proxy can use a record that it changes.
//   - "stale hit": no read returns a version below one that was acknowledged or returned before the read began.
//   - "torn hit": a read returns equal values for the two records that are always written together.

const simCachedDB = 57

// simCachedKeys lists the records. The first two are written together.
var simCachedKeys = [...]string{"left", "right", "plain", "minute", "brief", "filler"}

var simCachingProxies = [...]string{"caching1", "caching2"}

// hasCachingProxies reports whether this run has caching proxies. A quarter of the suitable runs has them even without
// one of their faults.
func (s *sim) hasCachingProxies() bool {
	isSuitable := !s.noClients && s.proxies == nil && !s.watch.standalone && !isRollback(s.kinds) &&
		!isLinkScenario(s.kinds)
	return isSuitable && (s.seed%4 == 3 || slices.ContainsFunc(cacheFaults, s.hasFault))
}

// A cacheSite holds the caching proxies of a run, and what their clients have seen.
type cacheSite struct {
	s         *sim
	proxies   [len(simCachingProxies)]*proxy.Proxy
	suspended [len(simCachingProxies)]atomic.Int32
	// newest holds the highest version of each record that was acknowledged or returned.
	newest [len(simCachedKeys)]atomic.Uint64
}

// startCachingProxies starts the proxies and their clients, which run until ctx is done.
func (s *sim) startCachingProxies(ctx context.Context, clients *sync.WaitGroup) {
	began := s.now()
	limit := raftstore.Limit{ProxyCache: true}
	if s.seed%2 == 0 {
		limit.MaxKeys = int64(len(simCachedKeys)) - 2
	}
	if !s.must("unavailable", s.members()[0], func(ctx context.Context, p *process) error {
		return p.ChangeLimit(ctx, simCachedDB, func(l *raftstore.Limit) { *l = limit })
	}) {
		return
	}
	c, rng := &cacheSite{s: s}, rand.New(rand.NewPCG(s.seed, 'c'))
	// The first proxy soon follows a new leader. The second stays with a silent or deposed one, as long as a lease.
	for i, timeout := range []time.Duration{simCallTimeout, proxy.DefaultTimeout} {
		c.startProxy(i, s.slowdown*timeout, 0.92+0.16*rng.Float64())
		clients.Go(func() {
			c.read(ctx, i)
			c.proxies[i].Close()
		})
	}
	s.cache = c
	s.watch.cache.Store(c)
	clients.Go(func() { c.write(ctx) })
	time.Sleep(s.slowdown * simHeartbeat) // Let the faults hit warm caches.
	s.postponeSince(began)
}

// startProxy starts proxy i, whose clock runs at the given rate.
func (c *cacheSite) startProxy(i int, timeout time.Duration, rate float64) {
	at := c.s.fabric.port(simCachingProxies[i])
	cfg := proxy.Config{Timeout: timeout, Retry: simCallTimeout / 10, Logger: c.s.logger(at.machine)}
	for _, n := range c.s.nodes {
		cfg.Servers = append(cfg.Servers, proxy.Server{Name: n.name, Dial: at.dialer(n.name + simOwnPort)})
	}
	c.proxies[i] = orPanic(proxy.New(cfg))
	proxycache.Of(c.proxies[i]).SetClock(func() time.Duration { return time.Duration(rate * float64(c.s.now())) })
}

// write changes the records through the nodes and the proxies, until ctx is done. Some writes follow each other
// closely, so that they meet the reads that refill the caches.
func (c *cacheSite) write(ctx context.Context) {
	rng := rand.New(rand.NewPCG(c.s.seed, 'w'))
	key := 0
	for step := 0; ctx.Err() == nil; step++ {
		pause := time.Duration(rng.IntN(3000)) * time.Microsecond
		if rng.IntN(3) > 0 {
			key, pause = 1+rng.IntN(len(simCachedKeys)-1), 8*pause
		}
		c.s.think(pause)
		var to store.Keyspace = c.proxies[rng.IntN(len(c.proxies))]
		if p := c.s.nodes[rng.IntN(len(c.s.nodes))].running(); p != nil && rng.IntN(4) > 0 {
			to = p
		}
		part := wire.Part{Do: wire.DoStore, DB: simCachedDB, Key: []byte(simCachedKeys[key]),
			Record: wire.Record{Value: fmt.Append(nil, step)}}
		parts := []wire.Part{part}
		switch name := simCachedKeys[key]; {
		case name == "right":
			part.Key = []byte("left")
			parts = []wire.Part{part, parts[0]}
		case name == "minute":
			parts[0].Timeout = time.Minute
		case name == "brief":
			parts[0].Timeout = simHeartbeat
		case rng.IntN(20) == 0:
			parts[0] = wire.Part{Do: wire.DoEmpty, DB: simCachedDB}
		case rng.IntN(4) == 0:
			parts[0] = wire.Part{Do: wire.DoErase, DB: simCachedDB, Key: part.Key}
		}
		call, cancel := context.WithTimeout(ctx, c.s.slowdown*simCallTimeout+lease.LeaderDuration)
		if version, err := to.Commit(call, parts); err == nil && parts[0].Do == wire.DoStore {
			c.noteVersion(key, version)
		}
		cancel()
	}
}

func (c *cacheSite) noteVersion(key int, version uint64) {
	for newest := &c.newest[key]; ; {
		if old := newest.Load(); old >= version || newest.CompareAndSwap(old, version) {
			return
		}
	}
}

// read reads the records in turn through proxy i, until ctx is done.
func (c *cacheSite) read(ctx context.Context, i int) {
	for ctx.Err() == nil {
		c.s.think(c.s.slowdown * time.Millisecond)
		for last := 1; last < len(simCachedKeys) && c.suspended[i].Load() == 0; last++ {
			first := last
			if simCachedKeys[last] == "right" {
				first--
			}
			c.readOnce(ctx, i, first, last)
		}
	}
	c.s.cacheHits.Add(int64(c.proxies[i].Status().Cache.Hits))
}

// readOnce reads the records from first to last atomically through proxy i, and checks them.
func (c *cacheSite) readOnce(ctx context.Context, i, first, last int) {
	var names []store.Name
	var floors []uint64
	for key := first; key <= last; key++ {
		names = append(names, store.Name{DB: simCachedDB, Key: simCachedKeys[key]})
		floors = append(floors, c.newest[key].Load())
	}
	ctx, cancel := context.WithTimeout(ctx, c.s.slowdown*simCallTimeout)
	defer cancel()
	records, err := c.proxies[i].Read(ctx, names, store.Values|store.Roots)
	if err != nil {
		return
	}
	// A recovery may lose acknowledged writes, and a restore gives records other versions.
	keepsVersions := !c.s.hasFault("recover") && !c.s.hasFault("backup")
	for k, r := range records {
		if r.Version != 0 && r.Version < floors[k] && keepsVersions {
			c.s.fail("stale hit", "%s returns version %d of %q after version %d", simCachingProxies[i], r.Version,
				names[k].Key, floors[k])
		}
		c.noteVersion(first+k, r.Version)
	}
	left, right := records[0], records[len(records)-1]
	if left.Version != 0 && right.Version != 0 && !bytes.Equal(left.Value, right.Value) {
		c.s.fail("torn hit", "%s returns the values %s and %s", simCachingProxies[i], left.Value, right.Value)
	}
}

// A heldRecord is a record that a proxy can use.
type heldRecord struct{ proxy, key string }

// held returns the records that the proxies can use now. c may be nil.
func (c *cacheSite) held() (all []heldRecord) {
	if c == nil {
		return nil
	}
	for i, p := range c.proxies {
		for _, key := range simCachedKeys {
			if extension.As[lease.Cache](p).Holds([]store.Name{{DB: simCachedDB, Key: key}}, false) {
				all = append(all, heldRecord{proxy: simCachingProxies[i], key: key})
			}
		}
	}
	return all
}

// heldBefore returns the records that the proxies can use, if no replica has begun to apply the entry at index. The
// caller must hold w.mu.
func (w *watch) heldBefore(index, term uint64) []heldRecord {
	if _, isKnown := w.cluster.entries[index]; isKnown {
		return nil
	}
	if term != w.term {
		w.term, w.termBegan = term, time.Now()
	}
	return w.cache.Load().held()
}

// checkHeld checks that none of the events of the entry at index concerns a record that was held before that entry.
func (w *watch) checkHeld(held []heldRecord, events []wire.Event, index uint64) {
	w.mu.Lock()
	// A new leader cannot tell a step of the clocks from a restart; see docs/reference/known-limits.md.
	mayExpireEarly := time.Since(w.termBegan) < lease.LeaderDuration
	w.mu.Unlock()
	for _, e := range events {
		if e.DB != simCachedDB || e.Kind == wire.Expired && mayExpireEarly {
			continue
		}
		for _, h := range held {
			if e.Kind == wire.Emptied || e.Key == h.key {
				w.fail("held record changed", "%s can use %q at index %d, which has the event %v", h.proxy, h.key,
					index, e)
			}
		}
	}
}
