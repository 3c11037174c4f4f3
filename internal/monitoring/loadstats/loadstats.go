// Package loadstats defines the JSON types in which a daemon reports its load to dc_admin, the admin web page, scripts
// and other nodes. Package metrics fills them in from the same counters that it exports to Prometheus.
package loadstats

import (
	"cmp"
	"slices"
)

// A Receiver is a store that reports the load of its daemon.
type Receiver interface {
	// SetRecent replaces the statistics. The daemon calls it about once per second, and does not modify the maps and
	// slices in stats afterwards.
	SetRecent(stats *Recent)
}

// Recent describes a daemon's load over the last few seconds. A field is zero if its value is unknown or the event did
// not occur.
type Recent struct {
	Requests // totals over all protocols

	// Refused is the part of Failed that was refused because of a limit, a setting or a missing feature.
	Refused float64 `json:"refusals_per_second,omitempty"`
	// Full is the part of Failed for which the cluster or a database had no room.
	Full float64 `json:"full_per_second,omitempty"`

	// LogSync, Flush and Round are average durations, in seconds:
	//   - LogSync is the time to append entries to the Raft log and fsync it.
	//   - Flush is the time to write and fsync the state file.
	//   - Round is the time for a quorum to respond to the leader, for a read or a write.
	LogSync float64 `json:"log_sync_seconds,omitempty"`
	Flush   float64 `json:"flush_seconds,omitempty"`
	Round   float64 `json:"voters_round_seconds,omitempty"`

	// Busy is the CPU utilization of the whole machine, by all programs, from 0 to 1.
	Busy float64 `json:"machine_busy,omitempty"`
	// Waits is the fraction of the daemon's runnable time that it spent waiting for a CPU, from 0 to 1.
	Waits float64 `json:"processor_wait,omitempty"`
	// Processors is the daemon's own CPU usage, in cores.
	Processors float64 `json:"processors,omitempty"`
	Memory     int64   `json:"memory_bytes,omitempty"`    // resident memory in bytes
	DiskFree   int64   `json:"disk_bytes_free,omitempty"` // free bytes in the data directory's file system

	// Slowest lists the slowest request of each kind in the last minute, slowest first.
	Slowest []Slow `json:"slowest,omitempty"`

	// Busiest names the client, if any, that sends more requests than all other clients together. BusiestPart is that
	// client's fraction of all requests, from 0 to 1.
	Busiest     string  `json:"busiest_client,omitempty"`
	BusiestPart float64 `json:"busiest_client_part,omitempty"`

	// Warnings describes what the clients of a node and of its proxies suffer, by kind of problem. It is set only in a
	// node's status.
	Warnings map[string][]string `json:"warnings,omitempty"`
	// Certificates lists the certificates that a node serves. It is set only in a node's status.
	Certificates []Certificate `json:"certificates,omitempty"`
}

// A Slow describes the slowest request of one kind in the last minute. Times are in seconds. For writes to the leader's
// Raft log, it also gives the time spent in each stage. The stage times are averages over the second in which writes
// were slowest.
type Slow struct {
	Node string `json:"node,omitempty"` // the node's name; set only in a cluster overview
	// Request is the kind of request: its protocol and command, or the constant Writes.
	Request string  `json:"request"`
	Took    float64 `json:"seconds"`
	// Waited is how long a write was queued before it became part of a Raft log entry.
	Waited float64 `json:"waiting_seconds,omitempty"`
	// Log is how long the leader took to write and fsync the Raft log entry.
	Log float64 `json:"log_seconds,omitempty"`
	// Majority is the time from the leader's fsync until a quorum had the Raft log entry.
	Majority float64 `json:"majority_seconds,omitempty"`
	// Apply is the time from reaching a quorum until the leader had applied the Raft log entry.
	Apply float64 `json:"apply_seconds,omitempty"`
}

// Writes is the value of Slow.Request that stands for all writes to the leader's Raft log.
const Writes = "writes"

// SortSlow sorts all by latency, slowest first. Entries for Raft log writes (Request is Writes) go last, because they
// explain the latency of the other entries.
func SortSlow(all []Slow) {
	slices.SortStableFunc(all, func(a, b Slow) int {
		switch {
		case a.Request == b.Request, a.Request != Writes && b.Request != Writes:
			return cmp.Compare(b.Took, a.Took)
		case a.Request == Writes:
			return 1
		}
		return -1
	})
}

// Requests holds the rates and latencies of client requests over the last few seconds.
type Requests struct {
	Rate        float64 `json:"requests_per_second"`
	Hits        float64 `json:"hits_per_second"`     // reads that found their key
	Misses      float64 `json:"misses_per_second"`   // reads that did not find their key
	Failed      float64 `json:"failures_per_second"` // requests that were refused, or that the store failed to execute
	P50         float64 `json:"p50_seconds"`
	P99         float64 `json:"p99_seconds"`
	Connections int64   `json:"connections"` // currently open connections
}

// A Protocol holds the request statistics of one client protocol.
type Protocol struct {
	Name string `json:"protocol"`
	Requests
}

// Figures is the response body of GET /v1/figures: a daemon's current load and its recent history.
type Figures struct {
	Recent    Recent     `json:"recent"`
	Protocols []Protocol `json:"protocols"`
	History   History    `json:"history"`
}

// A History holds one time series per statistic, covering up to an hour, with the newest value last. All series have
// the same length.
type History struct {
	Step     int       `json:"step_seconds"` // seconds between consecutive values
	Rate     []float64 `json:"requests_per_second"`
	Failed   []float64 `json:"failures_per_second"`
	P99      []float64 `json:"p99_seconds"`
	LogSync  []float64 `json:"log_sync_seconds"`
	Busy     []float64 `json:"machine_busy"`
	Memory   []int64   `json:"memory_bytes"`
	DiskFree []int64   `json:"disk_bytes_free"`
}

// NewHistory builds a History from the samples in steps, which were taken the given number of seconds apart.
func NewHistory(seconds int, steps []Recent) History {
	h := History{Step: seconds}
	h.Rate = series(steps, func(r *Recent) float64 { return r.Rate })
	h.Failed = series(steps, func(r *Recent) float64 { return r.Failed })
	h.P99 = series(steps, func(r *Recent) float64 { return r.P99 })
	h.LogSync = series(steps, func(r *Recent) float64 { return r.LogSync })
	h.Busy = series(steps, func(r *Recent) float64 { return r.Busy })
	h.Memory = series(steps, func(r *Recent) int64 { return r.Memory })
	h.DiskFree = series(steps, func(r *Recent) int64 { return r.DiskFree })
	return h
}

func series[T any](steps []Recent, get func(*Recent) T) []T {
	values := make([]T, len(steps))
	for i := range steps {
		values[i] = get(&steps[i])
	}
	return values
}

// A Problem describes one health problem of a node, a cluster or a proxy.
type Problem struct {
	// Node names the affected node. It is empty for a problem of the whole cluster or of a proxy.
	Node string `json:"node,omitempty"`
	Kind string `json:"kind"` // Kind is a stable identifier of the type of problem, for use by scripts.
	Text string `json:"text"`
	// Warning is true if the problem impairs neither the service nor its redundancy, as with a busy CPU.
	Warning bool `json:"warning,omitempty"`
}
