package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// Metrics are what a node has done since it was opened, beside what Status says of its present state. They are read one
// by one: an event that is being counted may be in some and not yet in others.
type Metrics struct {
	Elections     uint64 // how often this node, without a leader, asked for votes
	LeaderChanges uint64 // how often it has come to know another leader, itself among them

	BatchOperations Histogram // operations in each log entry that this node proposed as the leader
	BatchBytes      Histogram // and the entry's size
	BatchSeconds    Histogram // and the time until it was committed and applied, or given up
	WaitSeconds     Histogram // how long the first of its operations had waited for it
	ApplySeconds    Histogram // applying committed entries, as a leader or not

	RoundSeconds Histogram // until a majority of the voters said that this node still leads, or did not in time

	LogWriteSeconds Histogram // appending to the log, synced
	LogWriteBytes   uint64    // of entries appended

	FlushSeconds  Histogram // writing what has changed to the state file, synced
	FlushSessions uint64    // sessions written
	FlushDeletes  uint64    // sessions deleted

	Voters    int // members of the cluster as this node's log has it
	Nonvoters int

	Clocks []ClockOffset // of the members that said what time it is, by name; none while too few voters did
}

// A ClockOffset is how far a member's wall clock is ahead of the voters', or behind when it is negative.
type ClockOffset = logtime.Offset

// A Histogram says how many values were at or below each bound. Buckets[i] are those above Bounds[i-1] and not above
// Bounds[i]; the last bucket, one more than there are bounds, has the rest.
type Histogram struct {
	Bounds  []float64
	Buckets []uint64
	Sum     float64
}

// Count is the number of values.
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

// Metrics reads the node's figures; any goroutine may.
func (s *Store) Metrics() Metrics {
	m := s.cfg.counters.snapshot()
	if n := s.node.Load(); n != nil {
		m.Clocks = n.ClockOffsets()
		members := n.Raft.Members()
		m.Voters, _ = raftnode.Count(members)
		m.Nonvoters = len(members) - m.Voters
	}
	return m
}

// Dropped is how many sessions this node has dropped at the end of their time, and how many before it, because there
// were too many. What the log has of earlier processes counts again when it is replayed.
func (s *Store) Dropped() (expired, evicted uint64) {
	c := s.cfg.counters
	return c.expired.Load(), c.evicted.Load()
}

// EvictedRecords is how many of those that were too many were records.
func (s *Store) EvictedRecords() uint64 { return s.cfg.counters.evictedRecords.Load() }

// counters are what a node has done. A Store has one, whatever becomes of its replicas, which they observe.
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

// note has f note what a replica has done.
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

func (c *counters) Flushed(took time.Duration, sessions, deletes int) {
	c.update(func(m *Metrics) {
		m.FlushSeconds.add(took.Seconds())
		m.FlushSessions += uint64(sessions)
		m.FlushDeletes += uint64(deletes)
	})
}

func (c *counters) Applied(took time.Duration) {
	c.update(func(m *Metrics) { m.ApplySeconds.add(took.Seconds()) })
}
func (c *counters) ObserveQuorumCheck(took time.Duration) {
	c.update(func(m *Metrics) { m.RoundSeconds.add(took.Seconds()) })
}
func (c *counters) ObserveCampaign()                { c.update(func(m *Metrics) { m.Elections++ }) }
func (c *counters) ObserveLeaderChange(serverid.ID) { c.update(func(m *Metrics) { m.LeaderChanges++ }) }

func (c *counters) Dropped(expired, evicted, records int) {
	c.expired.Add(uint64(expired))
	c.evicted.Add(uint64(evicted))
	c.evictedRecords.Add(uint64(records))
}
