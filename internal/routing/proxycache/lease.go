package proxycache

import (
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/lease"
)

// This file decides when the cache polls the leader, and applies the responses.

// idleTime is how long a cache keeps renewing its lease without a read. An idle cache keeps its entries, but has no
// lease, and so delays no write.
const idleTime = 10 * time.Second

// A leaseState is what a Cache knows from its latest poll.
type leaseState struct {
	conn          Conn
	holder, acked uint64
	databases     dblist.Set // the databases that the lease covers

	hasStarted bool          // whether the holder has had a lease
	start      time.Duration // when the poll that has renewed the lease was sent
	logTime    uint64        // the log time at about that moment, in milliseconds
	isRefused  bool          // whether the leader has refused the latest renewal

	isInUse bool
	usedAt  time.Duration
}

// logTimeAt returns the log time at now, and reports whether the lease is valid then for conn (invariant 4).
func (l *leaseState) logTimeAt(conn Conn, now time.Duration) (logTime uint64, isValid bool) {
	age := now - l.start
	isValid = l.hasStarted && conn == l.conn && (age < lease.Duration || mutant.IgnoreLeaseEnd)
	return l.logTime + uint64(age.Milliseconds()), isValid
}

func (c *Cache) noteUse(now time.Duration) {
	c.lease.usedAt = now
	if !c.lease.isInUse {
		c.used.Notify()
	}
}

// Used returns a channel that receives a value when a read finds the cache idle. The proxy must then start to poll.
func (c *Cache) Used() <-chan struct{} { return c.used }

// A Poll is a request that the cache wants the proxy to send.
type Poll struct {
	lease.Poll
	created time.Duration
}

// NextPoll returns the next poll. ok is false if the cache is idle. Only one goroutine may poll.
func (c *Cache) NextPoll() (p Poll, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, now := &c.lease, c.clock()
	l.isInUse = now-l.usedAt < idleTime
	age := lease.Retention
	if l.hasStarted {
		age = now - l.start
	}
	p = Poll{lease.Poll{Holder: l.holder, Acked: l.acked, Wait: lease.MaxWait}, now}
	// Under many recalls, most polls only acknowledge.
	p.Renew = l.isInUse && age >= lease.MaxWait/2
	if l.isInUse && !l.isRefused { // The response should arrive while half of the lease is left.
		p.Wait = min(max(lease.Duration/2-age, 0), lease.MaxWait)
	}
	// An idle cache acknowledges recalls until its lease has ended at the leader too.
	return p, l.isInUse || age < lease.LeaderDuration+lease.MaxWait
}

// Apply takes the response r to the poll p, which was sent on conn (invariant 3).
func (c *Cache) Apply(conn Conn, p Poll, r *lease.Renewal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := &c.lease
	void := l.databases &^ r.Databases
	if r.Holder != l.holder {
		void, l.hasStarted = dblist.All, false
	}
	for _, id := range r.Recalls {
		if id.IsWhole() {
			void |= dblist.Of(id.DB())
		} else {
			c.drop(c.entries[id])
			c.history.noteRecall(id)
		}
	}
	if void != 0 {
		c.dropDatabases(void)
	}
	l.conn, l.holder, l.acked, l.databases = conn, r.Holder, r.Last, r.Databases
	l.isRefused = p.Renew && !r.Renewed
	if r.Renewed {
		l.hasStarted, l.start, l.logTime = true, p.created, r.Time
	}
	c.stats.noteRenewal(r)
}

// Farewell empties the cache, and returns the poll that tells the leader so. ok is false if no leader knows the cache.
// The proxy must no longer use the cache.
func (c *Cache) Farewell() (p lease.Poll, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	holder := c.lease.holder
	c.lease = leaseState{}
	c.dropDatabases(dblist.All)
	return lease.Poll{Holder: holder, Acked: lease.Farewell}, holder != 0
}
