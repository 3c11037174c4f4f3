package sim

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
)

// cacheFaults lists the faults that aim at the caching proxies of cached_test.go.
var cacheFaults = []string{"proxy-cut", "proxy-delay", "proxy-suspend", "proxy-deposed"}

// proxyLinks returns a function that changes the links between a random caching proxy and all nodes, in one or both
// directions.
func (s *sim) proxyLinks(what string) func(how func(*link)) {
	machine, directions := simCachingProxies[s.rng.IntN(len(simCachingProxies))], 1+s.rng.IntN(3)
	s.logf("%s the links of %s in the directions %02b", what, machine, directions)
	return func(how func(*link)) {
		for _, n := range s.nodes {
			if directions&1 != 0 {
				s.fabric.change(machine, n.name, how)
			}
			if directions&2 != 0 {
				s.fabric.change(n.name, machine, how)
			}
		}
	}
}

// cutProxy cuts a caching proxy off, often for longer than its lease.
func (s *sim) cutProxy() {
	change := s.proxyLinks("cut")
	change(func(l *link) { l.cut.Store(true) })
	s.later(2*s.randomDuration()+lease.MaxWait, func() { change(func(l *link) { l.cut.Store(false) }) })
}

// delayProxy delays the polls, recalls and responses of a caching proxy.
func (s *sim) delayProxy() {
	change := s.proxyLinks("delay")
	r := &rule{kinds: msgAll, delay: s.randomDuration() / 4, jitter: s.randomDuration() / 4}
	change(func(l *link) { l.rule.Store(r) })
	s.later(2*s.randomDuration(), func() { change(func(l *link) { l.rule.CompareAndSwap(r, nil) }) })
}

// suspendProxy suspends the machine of a caching proxy, whose clock for leases keeps running. Afterwards the proxy's
// client reads before the proxy has heard from a node.
func (s *sim) suspendProxy() {
	if s.cache == nil {
		return
	}
	i := s.rng.IntN(len(simCachingProxies))
	s.logf("suspend %s", simCachingProxies[i])
	s.cache.suspended[i].Add(1)
	s.fabric.pause(simCachingProxies[i], true)
	length := 2*s.randomDuration() + lease.MaxWait
	s.later(length, func() { s.cache.suspended[i].Add(-1) })
	s.later(length+5*time.Millisecond, func() { s.fabric.pause(simCachingProxies[i], false) })
}

// deposedSlowdown is the least value of sim.slowdown in a run with the fault "proxy-deposed". With shorter timeouts, a
// deposed leader would step down before it could renew a lease that outlasts its successor's wait.
const deposedSlowdown = 3

// deposeBehindProxies isolates the leader from the other nodes, but not from the proxies. It has another node take over
// at once, and flushes the cached database there. Until the old leader steps down, only its quorum checks keep it from
// renewing leases.
func (s *sim) deposeBehindProxies() {
	defer s.postponeSince(s.now())
	time.Sleep(s.slowdown * simHeartbeat) // Let the proxies fill their caches after an earlier fault.
	s.deposeAnd(func(successor *process) {
		ctx, cancel := context.WithTimeout(context.Background(), s.slowdown*simCallTimeout+lease.LeaderDuration)
		defer cancel()
		_, _ = successor.Commit(ctx, []wire.Part{{Do: wire.DoEmpty, DB: simCachedDB}}) // The watch checks the effect.
	})
}
