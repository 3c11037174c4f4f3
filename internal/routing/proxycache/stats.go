package proxycache

import (
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
)

// A Reason says why the cache could not answer a read.
type Reason int

// These are the reasons.
const (
	Cold         Reason = iota // The record has not been read often enough since it changed or left the cache.
	WrittenOften               // The record changes too often to be worth a grant.
	Expiring                   // The record expires within lease.ExpiryMargin.
	TooLarge                   // The values are too large.
	NoLease                    // The proxy was idle or late, or has no leader.

	numReasons
)

// Stats holds the size and the counters of a Cache.
type Stats struct {
	Records         int
	Bytes, MaxBytes int64
	// Hits and Misses count records. All records of a read that misses count for the same reason.
	Hits    uint64
	Misses  [numReasons]uint64
	Recalls uint64
	Delay   time.Duration // for how long writes have waited for this cache, in total
	Late    uint64        // how often the leader has refused leases because the cache had delayed a write
}

func (s *Stats) noteRenewal(r *lease.Renewal) {
	s.Recalls += uint64(len(r.Recalls))
	s.Delay += r.Delay
	if r.Penalty > 0 {
		s.Late++
	}
}

// Stats returns the current statistics.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.Records, s.MaxBytes = len(c.entries), c.maxBytes
	return s
}
