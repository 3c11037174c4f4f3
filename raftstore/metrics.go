package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Metrics holds a node's counters and histograms since Open. [Status] describes the node's current state. The fields
// are not read atomically, so a concurrent event may be counted in some fields and not yet in others.
type Metrics struct {
	Elections     uint64 // the number of elections that this node has started
	LeaderChanges uint64 // the number of terms in which this node has seen a leader, including itself

	BatchOperations Histogram // operations per log entry that this node proposed as the leader
	BatchBytes      Histogram // size in bytes of each log entry that this node proposed
	BatchSeconds    Histogram // time from proposing a log entry until it was applied or failed
	WaitSeconds     Histogram // time that the oldest operation of each log entry spent queued
	ApplySeconds    Histogram // time to apply committed log entries, on a leader or a follower

	RoundSeconds Histogram // duration of the quorum checks by which a leader confirms its leadership for reads

	LogWriteSeconds Histogram // time to append to the Raft log, including fsync
	LogWriteBytes   uint64    // total size of the entries appended to the Raft log

	FlushSeconds  Histogram // time to flush changes to the state file, including fsync
	FlushSessions uint64    // sessions written to the state file
	FlushDeletes  uint64    // sessions deleted from the state file

	Voters    int // the number of voters in this node's latest Raft configuration
	Nonvoters int

	// NotReady is empty if [Store.Ready] returns nil. Otherwise it names the cause: "joining", "no-leader",
	// "catching-up", "level" (the cluster's level is not set yet), "seal-key" (the seal key is wrong or missing),
	// "split" (two clusters share the list Config.Cluster) or "stopped".
	NotReady string

	// Clocks maps the name of each reachable member to how far its wall clock is ahead of the median of the voters'
	// clocks. It is empty until a majority of the voters has reported its time.
	Clocks map[string]time.Duration
}

// A Histogram counts values in buckets. Buckets[i] counts the values above Bounds[i-1] and up to Bounds[i]. There is
// one more bucket than there are bounds, for the values above the last bound.
type Histogram struct {
	Bounds  []float64
	Buckets []uint64
	Sum     float64
}

// Count returns the total number of values in h.
func (h Histogram) Count() uint64 {
	var n uint64
	for _, b := range h.Buckets {
		n += b
	}
	return n
}

func (h *Histogram) add(v float64) {
	i, _ := slices.BinarySearch(h.Bounds, v)
	h.Buckets[i]++
	h.Sum += v
}

// Metrics returns a copy of the node's statistics. It is safe for concurrent use.
func (s *Store) Metrics() Metrics {
	m := s.cfg.counters.snapshot()
	if n := s.node.Load(); n != nil {
		m.NotReady = notReadyCause(s.Ready())
		m.Clocks = make(map[string]time.Duration)
		for _, clock := range n.ClockOffsets() {
			m.Clocks[clock.Node] = clock.Offset
		}
		members := n.Raft.Members()
		m.Voters, _ = raftnode.Count(members)
		m.Nonvoters = len(members) - m.Voters
	}
	return m
}

// Dropped returns how many items have expired on this node, and how many were evicted because the cache was full. The
// counts include the log entries that were replayed at startup.
func (s *Store) Dropped() (expired, evicted uint64) {
	c := s.cfg.counters
	return c.expired.Load(), c.evicted.Load()
}

// EvictedRecords returns how many of the evicted items were records (Redis or memcached keys); see [Store.Dropped].
func (s *Store) EvictedRecords() uint64 { return s.cfg.counters.evictedRecords.Load() }

// counters collects a Store's statistics. It implements replica.Observer, and keeps its values when the Store replaces
// its replica.
type counters struct {
	mu      sync.Mutex
	metrics Metrics

	expired, evicted, evictedRecords atomic.Uint64
}

func newCounters() *counters {
	histogram := func(bounds ...float64) Histogram {
		return Histogram{Bounds: bounds, Buckets: make([]uint64, len(bounds)+1)}
	}
	seconds := func() Histogram {
		return histogram(100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, .1, .25, .5, 1, 2.5, 10)
	}
	return &counters{metrics: Metrics{
		BatchOperations: histogram(0, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000),
		BatchBytes:      histogram(64, 256, 1<<10, 4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10),
		BatchSeconds:    seconds(),
		WaitSeconds:     seconds(),
		ApplySeconds:    seconds(),
		RoundSeconds:    seconds(),
		LogWriteSeconds: seconds(),
		FlushSeconds:    seconds(),
	}}
}

func (c *counters) snapshot() Metrics {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.metrics
	for _, h := range []*Histogram{&m.BatchOperations, &m.BatchBytes, &m.BatchSeconds, &m.WaitSeconds, &m.ApplySeconds,
		&m.RoundSeconds, &m.LogWriteSeconds, &m.FlushSeconds} {
		h.Buckets = slices.Clone(h.Buckets)
	}
	return m
}

// update calls f with the metrics while holding the lock.
func (c *counters) update(f func(*Metrics)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.metrics)
}

func (c *counters) ObserveBatch(operations, bytes int, waited, took time.Duration) {
	c.update(func(m *Metrics) {
		m.BatchOperations.add(float64(operations))
		m.BatchBytes.add(float64(bytes))
		m.BatchSeconds.add(took.Seconds())
		m.WaitSeconds.add(waited.Seconds())
	})
}

func (c *counters) ObserveLogWrite(bytes int, took time.Duration) {
	c.update(func(m *Metrics) {
		m.LogWriteSeconds.add(took.Seconds())
		m.LogWriteBytes += uint64(bytes)
	})
}

func (c *counters) ObserveFlush(took time.Duration, sessions, deletes int) {
	c.update(func(m *Metrics) {
		m.FlushSeconds.add(took.Seconds())
		m.FlushSessions += uint64(sessions)
		m.FlushDeletes += uint64(deletes)
	})
}

func (c *counters) ObserveApply(took time.Duration) {
	c.update(func(m *Metrics) { m.ApplySeconds.add(took.Seconds()) })
}
func (c *counters) ObserveQuorumCheck(took time.Duration) {
	c.update(func(m *Metrics) { m.RoundSeconds.add(took.Seconds()) })
}
func (c *counters) ObserveCampaign()                { c.update(func(m *Metrics) { m.Elections++ }) }
func (c *counters) ObserveLeaderChange(serverid.ID) { c.update(func(m *Metrics) { m.LeaderChanges++ }) }

func (c *counters) ObserveDrop(expired, evicted, records int) {
	c.expired.Add(uint64(expired))
	c.evictedRecords.Add(uint64(records)) // first, so that the difference never overstates the evicted sessions
	c.evicted.Add(uint64(evicted))
}
