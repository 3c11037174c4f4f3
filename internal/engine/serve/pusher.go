package serve

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// pushAllowance is how many bytes of queued pushes a server may hold even if its memory budget is exhausted. It
	// covers one message of the maximum size, so that other clients' requests cannot get a prompt reader disconnected.
	pushAllowance = 5 << 20
	// pushShare limits queued pushes to 1/pushShare of the memory budget's Work pool, in addition to pushAllowance.
	pushShare = 4
)

// A pusher writes the pushes of all connections of a server, and charges their memory to the budget. It runs on a
// worker only while there is work, so idle connections cost nothing. Pushes that arrive while it serves other
// connections share one system call per connection.
type pusher struct {
	s *Server
	// memory is the size in bytes of all queued pushes. A shared Payload counts once.
	memory atomic.Int64
	// charged is how many bytes the pusher has taken from the budget's Work pool. Only pusher.run uses it.
	charged       int
	slowReceivers atomic.Uint64

	mu      sync.Mutex
	due     []*Conn // the connections that have new pushes
	again   bool    // whether pusher.run must make another round
	running bool
}

// SlowReceivers returns how many connections of s have been closed because their clients did not keep up with their
// pushes.
func (s *Server) SlowReceivers() uint64 { return s.pusher.slowReceivers.Load() }

// schedule makes the pusher run another round, which writes the pushes of c unless c is nil.
func (p *pusher) schedule(c *Conn) {
	p.mu.Lock()
	if c != nil {
		p.due = append(p.due, c)
	}
	start := !p.running
	p.running, p.again = true, true
	p.mu.Unlock()
	if start {
		p.s.workers.run(p)
	}
}

// release records that n bytes of pushes have been freed.
func (p *pusher) release(n int64) {
	if n > 0 && p.memory.Add(-n)+n > pushAllowance {
		p.schedule(nil)
	}
}

func (p *pusher) run() {
	var round []*Conn
	for {
		p.mu.Lock()
		if p.running = p.again; !p.running {
			p.mu.Unlock()
			return
		}
		round, p.due = p.due, round[:0]
		p.again = false
		p.mu.Unlock()
		for _, c := range round {
			c.flushPushes()
		}
		clear(round)
		if !p.charge() {
			p.shed()
		}
	}
}

// charge adjusts the memory taken from the budget to the size of the queued pushes. It reports whether they fit.
func (p *pusher) charge() bool {
	needed, charged := int(max(0, p.memory.Load()-pushAllowance)), p.charged
	if p.s.budget == nil {
		return needed <= p.s.cfg.MaxUntaken
	}
	pool := p.s.budget.Work
	if needed <= charged {
		pool.Give(charged - needed)
	} else if needed > pool.Limit()/pushShare || !pool.TryTake(needed-charged) {
		return false
	}
	p.charged = needed
	return true
}

// shed ends the connections with the largest backlogs, first those of the name that has the most, until the remaining
// pushes fit into the memory budget.
func (p *pusher) shed() {
	backlogs, byName := make(map[*Conn]int64), make(map[string]int64)
	p.s.mu.Lock()
	for c := range p.s.conns {
		if n := c.pushes.backlog.Load(); n > 0 {
			backlogs[c] = n
			byName[c.holder.CurrentName()] += n
		}
	}
	p.s.mu.Unlock()
	largestFirst := func(a, b *Conn) int {
		ofA, ofB := byName[a.holder.CurrentName()], byName[b.holder.CurrentName()]
		return cmp.Or(cmp.Compare(ofB, ofA), cmp.Compare(backlogs[b], backlogs[a]))
	}
	for _, c := range slices.SortedFunc(maps.Keys(backlogs), largestFirst) {
		if p.charge() {
			return
		}
		c.countSlowReceiver()
		c.mu.Lock()
		c.endSlow()
		if c.pushes.backlog.Load() > flushSize && !p.charge() {
			c.fail(errSlowReceiver) // Finishing the partly written push would keep its memory in use.
		}
		c.mu.Unlock()
	}
}
