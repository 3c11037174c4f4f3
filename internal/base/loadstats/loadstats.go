// Package loadstats is the JSON in which a daemon tells how busy it is: to dc_admin, to its page, to scripts and to other
// nodes. Package metrics fills it in, from the counters that Prometheus reads too.
package loadstats

import (
	"cmp"
	"slices"
)

// Recent is how busy a daemon was in the last seconds. What is absent is not known, or did not happen.
type Recent struct {
	Requests // of all protocols

	// how long these took on average: to append entries to the log and sync it; to write and sync the state file; for a
	// majority of the voters to answer the leader, for a read or a write
	LogSync float64 `json:"log_sync_seconds,omitempty"`
	Flush   float64 `json:"flush_seconds,omitempty"`
	Round   float64 `json:"voters_round_seconds,omitempty"`

	// how much of the time of all of the machine's processors was taken, by whatever program: 0 to 1
	Busy float64 `json:"machine_busy,omitempty"`
	// how much of the time in which the daemon had work it waited for a processor: 0 to 1
	Waits float64 `json:"processor_wait,omitempty"`
	// how many processors the daemon itself kept busy
	Processors float64 `json:"processors,omitempty"`
	Memory     int64   `json:"memory_bytes,omitempty"`    // resident
	DiskFree   int64   `json:"disk_bytes_free,omitempty"` // in the file system of the data directory

	// the slowest requests of the last minute come first, and say so for how long they took
	Slowest []Slow `json:"slowest,omitempty"`

	// the client that sends more requests than all others together, and its part of all: 0 to 1
	Busiest     string  `json:"busiest_client,omitempty"`
	BusiestPart float64 `json:"busiest_client_part,omitempty"`
}

// A Slow says how long the slowest request of its kind took in the last minute. Of a leader's writes it also says where
// the time went, on average, in the second in which they took longest.
type Slow struct {
	Node     string  `json:"node,omitempty"` // in a cluster's overview
	Request  string  `json:"request"`        // the protocol and the command, or Writes
	Took     float64 `json:"seconds"`
	Waited   float64 `json:"waiting_seconds,omitempty"`  // for a place in a log entry
	Log      float64 `json:"log_seconds,omitempty"`      // until the leader had synced the entry
	Majority float64 `json:"majority_seconds,omitempty"` // and then until a majority had
	Apply    float64 `json:"apply_seconds,omitempty"`    // and then until the leader had applied it
}

// Writes is the kind of request that stands for all that a leader writes to its log.
const Writes = "writes"

// SortSlow puts what took longest first, and writes last: they explain the others.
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

// Requests are what clients asked for in the last seconds, and how long the answers took.
type Requests struct {
	Rate        float64 `json:"requests_per_second"`
	Hits        float64 `json:"hits_per_second"`     // of reads: something was there
	Misses      float64 `json:"misses_per_second"`   // of reads: nothing was there
	Failed      float64 `json:"failures_per_second"` // the store could not do what it was asked
	P50         float64 `json:"p50_seconds"`
	P99         float64 `json:"p99_seconds"`
	Connections int64   `json:"connections"` // open now
}

// A Protocol is what the clients of one protocol asked for.
type Protocol struct {
	Name string `json:"protocol"`
	Requests
}

// Figures are what GET /v1/figures answers.
type Figures struct {
	Recent    Recent     `json:"recent"`
	Protocols []Protocol `json:"protocols"`
	History   History    `json:"history"`
}

// A History has a series of values for each figure, up to an hour long, the newest last. All are equally long.
type History struct {
	Step     int       `json:"step_seconds"` // from one value to the next
	Rate     []float64 `json:"requests_per_second"`
	Failed   []float64 `json:"failures_per_second"`
	P99      []float64 `json:"p99_seconds"`
	LogSync  []float64 `json:"log_sync_seconds"`
	Busy     []float64 `json:"machine_busy"`
	Memory   []int64   `json:"memory_bytes"`
	DiskFree []int64   `json:"disk_bytes_free"`
}

// NewHistory makes a History of steps.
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

// A Problem is one thing that is not well.
type Problem struct {
	Node string `json:"node,omitempty"` // empty: the whole cluster, or a proxy
	Kind string `json:"kind"`           // scripts may tell problems apart by it
	Text string `json:"text"`
}
