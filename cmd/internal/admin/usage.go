package admin

import (
	"time"

	"github.com/distcache/distcache/raftstore"
)

// Usage says how full the whole store is. A limit of 0 means no limit.
type Usage struct {
	Keys        int    `json:"keys"` // number of Redis and memcached keys
	TLSSessions int    `json:"tls_sessions"`
	MaxItems    uint64 `json:"max_items"` // limit on the sum of Keys and TLSSessions
	Bytes       int64  `json:"bytes"`
	MaxBytes    int64  `json:"max_bytes"` // the value of -max-bytes, or less if the disks have no room for that
}

// usageOf returns the store's usage, as seen by the node whose status is s.
func usageOf(s raftstore.Status, members []raftstore.Member) *Usage {
	u := &Usage{
		Keys:        s.Records,
		TLSSessions: max(0, s.Sessions-s.Records), // A write can happen between the two counts.
		MaxItems:    s.Limit,
		Bytes:       int64(s.Bytes),
		MaxBytes:    s.MaxBytes,
	}
	for _, m := range members {
		// Only the leader reports this limit, and only while it is the tightest. Without a limit of the operator's, the
		// store grows beyond it.
		if m.DiskLimit > 0 && (s.Limit != 0 || s.MaxBytes != 0) {
			u.MaxBytes = m.DiskLimit
		}
	}
	return u
}

// An evictionCounter is a node or a store that counts its evictions, of both keys and TLS sessions.
type evictionCounter interface {
	Dropped() (expired, evicted uint64)
}

// A storeSample holds the size of the store at one time, and the counts of its losses since the node started. Every
// member applies the same Raft log, so one node's figures describe the whole cluster. The exception is a write that is
// refused for lack of memory, which never enters that log.
type storeSample struct {
	at                time.Time
	keys, tlsSessions float64
	evicted, refused  float64
	// memoryRefusals maps each reachable member to the number of writes that it has refused for lack of memory.
	memoryRefusals map[string]uint64
}

// sampleStore returns the current figures of node's store. It returns nil while the node is not serving, because a node
// that catches up counts old evictions.
func sampleStore(node Node, members []raftstore.Member) *storeSample {
	s := node.Status()
	if s.Reason != "" || Leaderless(s) {
		return nil
	}
	u := usageOf(s, nil)
	sample := &storeSample{at: time.Now(), keys: float64(u.Keys), tlsSessions: float64(u.TLSSessions)}
	if counter, ok := node.(evictionCounter); ok {
		_, evicted := counter.Dropped()
		sample.evicted = float64(evicted)
	}
	sample.memoryRefusals = make(map[string]uint64)
	for _, m := range members {
		if !isUnreachable(m) {
			sample.memoryRefusals[m.Name] = m.KeyMemoryRefused
		}
	}
	for _, d := range s.Databases.List() {
		sample.refused += float64(d.Refused)
	}
	return sample
}

// refusedSince returns the number of writes that were refused between the sample previous and s. A count starts again
// when its node restarts or joins another cluster.
func (s *storeSample) refusedSince(previous *storeSample) float64 {
	refused := max(0, s.refused-previous.refused)
	for name, count := range s.memoryRefusals {
		if before, wasReachable := previous.memoryRefusals[name]; wasReachable && count > before {
			refused += float64(count - before)
		}
	}
	return refused
}

// storeSeries returns the time series of History.Store. A rate needs two consecutive samples.
func storeSeries(samples []clusterSample) map[string][]*float64 {
	keys := make([]*float64, len(samples))
	tlsSessions := make([]*float64, len(samples))
	evictions := make([]*float64, len(samples))
	refusals := make([]*float64, len(samples))
	var previous *storeSample
	for i, sample := range samples {
		current := sample.store
		if current != nil {
			keys[i] = &current.keys
			tlsSessions[i] = &current.tlsSessions
		}
		if current != nil && previous != nil {
			elapsed := current.at.Sub(previous.at).Seconds()
			evictions[i] = new((current.evicted - previous.evicted) / elapsed)
			refusals[i] = new(current.refusedSince(previous) / elapsed)
		}
		previous = current
	}
	return map[string][]*float64{
		"keys":                      keys,
		"tls_sessions":              tlsSessions,
		"evictions_per_second":      evictions,
		"refused_writes_per_second": refusals,
	}
}
