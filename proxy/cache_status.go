package proxy

import (
	"slices"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/proxycache"
)

// A CacheStatus describes the records that a proxy holds in its own memory; see Config.CacheBytes.
type CacheStatus struct {
	Databases []int `json:"databases,omitempty"` // the databases that the active server lets the proxy cache
	Keys      int   `json:"keys"`
	Bytes     int64 `json:"bytes"`
	MaxBytes  int64 `json:"max_bytes"`
	// Hits and Misses count the keys that clients have read from cached databases.
	Hits    uint64      `json:"hits"`
	Misses  CacheMisses `json:"misses"`
	Recalls uint64      `json:"recalls"` // how often the leader has taken back a key or a database
	// DelaySeconds is the total time for which writes have waited for this proxy.
	DelaySeconds float64 `json:"delay_seconds"`
	// Late is how often the proxy has lost its cache for a while, because it had delayed a write for too long.
	Late uint64 `json:"late"`
}

// CacheMisses counts misses by their reason.
type CacheMisses struct {
	Cold         uint64 `json:"cold"`          // The key had not been read twice, or had changed or left the cache.
	WrittenOften uint64 `json:"written_often"` // The key changes too often to be worth caching.
	Expiring     uint64 `json:"expiring"`      // The key expires within 3 s.
	TooLarge     uint64 `json:"too_large"`     // The value is too large for the cache.
	NoLease      uint64 `json:"no_lease"`      // The proxy had been idle or late, or had no leader.
}

// Total returns the number of all misses.
func (m CacheMisses) Total() uint64 {
	return m.Cold + m.WrittenOften + m.Expiring + m.TooLarge + m.NoLease
}

// cacheStatus returns the status of p's own cache. current is the active connection, or nil.
func (p *Proxy) cacheStatus(current *link) CacheStatus {
	s := p.cache.Stats()
	status := CacheStatus{Keys: s.Records, Bytes: s.Bytes, MaxBytes: s.MaxBytes, Hits: s.Hits, Recalls: s.Recalls,
		DelaySeconds: s.Delay.Seconds(), Late: s.Late,
		Misses: CacheMisses{Cold: s.Misses[proxycache.Cold], WrittenOften: s.Misses[proxycache.WrittenOften],
			Expiring: s.Misses[proxycache.Expiring], TooLarge: s.Misses[proxycache.TooLarge],
			NoLease: s.Misses[proxycache.NoLease]}}
	if current != nil {
		status.Databases = dblist.Set(current.cached.Load()).List()
	}
	return status
}

// add adds the figures of another cache to s.
func (s *CacheStatus) add(other CacheStatus) {
	s.Databases = dblist.Of(slices.Concat(s.Databases, other.Databases)...).List()
	s.Keys += other.Keys
	s.Bytes += other.Bytes
	s.MaxBytes += other.MaxBytes
	s.Hits += other.Hits
	s.Misses.Cold += other.Misses.Cold
	s.Misses.WrittenOften += other.Misses.WrittenOften
	s.Misses.Expiring += other.Misses.Expiring
	s.Misses.TooLarge += other.Misses.TooLarge
	s.Misses.NoLease += other.Misses.NoLease
	s.Recalls += other.Recalls
	s.DelaySeconds += other.DelaySeconds
	s.Late += other.Late
}
