package loadtest

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/distcache/distcache/internal/protocol/codec"
)

// A Result holds the measurements of a benchmark. A response counts as good if the request succeeded or the session was
// not found. Every other outcome counts as an error. Latencies cover good responses only, and are in microseconds.
type Result struct {
	Mix        string   `json:"mix"`
	Addresses  []string `json:"addresses"`
	Workers    int      `json:"workers"`
	Pipeline   int      `json:"pipeline"`
	Persistent bool     `json:"persistent"`
	DataMin    int      `json:"data_min"`
	DataMax    int      `json:"data_max"`
	Sessions   int      `json:"sessions"` // Sessions is the number of preloaded sessions or records.
	// SessionTimeout is the timeout of added sessions, in seconds.
	SessionTimeout float64 `json:"session_timeout"`

	Started time.Time         `json:"started"`
	Seconds float64           `json:"seconds"`
	Total   OpResult          `json:"total"`
	Ops     []OpResult        `json:"operations"`
	Errors  map[string]uint64 `json:"errors"` // Errors counts errors by status name or kind.
	// LongestGap is the longest period without a successful response. LongestGapFrom is when that period began,
	// relative to the start. Both are in seconds.
	LongestGap     float64 `json:"longest_gap"`
	LongestGapFrom float64 `json:"longest_gap_from"`
	Series         []Point `json:"series"`
}

// An OpResult holds the benchmark statistics of one type of operation, or of all types combined.
type OpResult struct {
	Op        string  `json:"operation"`
	Good      uint64  `json:"good"`
	Missed    uint64  `json:"missed"` // Missed counts the "not found" responses, which are also included in Good.
	Errors    uint64  `json:"errors"`
	PerSecond float64 `json:"per_second"`
	Latency   Latency `json:"latency_us"`
	// Histogram holds the latencies of all successful responses, in nanoseconds.
	Histogram *hdrhistogram.Histogram `json:"-"`
}

// A Latency holds the percentiles of a latency distribution, in microseconds.
type Latency struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99_9"`
	Max  float64 `json:"max"`
}

// A Point holds the statistics of one [Interval] of a benchmark.
type Point struct {
	At     float64 `json:"at"` // At is the end of the interval, in seconds since the benchmark started.
	Good   uint64  `json:"good"`
	Errors uint64  `json:"errors"`
	P50    float64 `json:"p50_us"`
	P99    float64 `json:"p99_us"`
	Max    float64 `json:"max_us"`
}

// A Live holds the most recent statistics of a running benchmark.
type Live struct {
	At       time.Duration // At is the time since the benchmark started.
	Rate     float64       // Rate is the number of successful responses per second.
	P50, P99 time.Duration
	Errors   uint64 // Errors counts all errors since the benchmark started.
}

func (r *Result) fill(recorders []*recorder, elapsed time.Duration) {
	r.Seconds = elapsed.Seconds()
	r.Errors = make(map[string]uint64)
	r.Total = OpResult{Op: "all", Histogram: hdrhistogram.New(minLatency, maxLatency, 3)}
	for op := range codec.ClientOps {
		o := OpResult{Op: codec.OpAt(op).String(), Histogram: hdrhistogram.New(minLatency, maxLatency, 3)}
		for _, rec := range recorders {
			rec.mu.Lock()
			o.Histogram.Merge(rec.latency[op])
			o.Missed += rec.missed[op]
			o.Errors += rec.failed[op]
			rec.mu.Unlock()
		}
		r.Total.Histogram.Merge(o.Histogram)
		r.Total.Missed += o.Missed
		r.Total.Errors += o.Errors
		if o.Histogram.TotalCount() > 0 || o.Errors > 0 {
			o.sumUp(r.Seconds)
			r.Ops = append(r.Ops, o)
		}
	}
	r.Total.sumUp(r.Seconds)
	for _, rec := range recorders {
		rec.mu.Lock()
		for what, n := range rec.errors {
			r.Errors[what] += n
		}
		rec.mu.Unlock()
	}
}

func (o *OpResult) sumUp(seconds float64) {
	o.Good = uint64(o.Histogram.TotalCount())
	o.PerSecond = float64(o.Good) / max(seconds, 1e-9)
	if o.Good == 0 {
		return
	}
	at := func(q float64) float64 { return micros(o.Histogram.ValueAtQuantile(q)) }
	o.Latency = Latency{P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: micros(o.Histogram.Max())}
}

// Print writes a human-readable summary of the result to w.
func (r *Result) Print(w io.Writer) error {
	workers := "workers"
	if r.Workers == 1 {
		workers = "worker"
	}
	fmt.Fprintf(w, "%s on %d %s, %s, %.1f s\n\n", r.Mix, r.Workers, workers, r.connections(), r.Seconds)
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(tw, "\tanswers\tmissed\terrors\tper second\tp50\tp90\tp99\tp99.9\tmax\t")
	for _, o := range r.rows() {
		fmt.Fprintf(tw, "%s\t\n", strings.Join(o.row(decimal), "\t"))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nlongest time without a successful response: %s, starting at %.1f s\n",
		formatMicros(r.LongestGap*1e6), r.LongestGapFrom)
	if len(r.Errors) == 0 {
		_, err := fmt.Fprintln(w, "no errors")
		return err
	}
	_, err := fmt.Fprintln(w, "errors:")
	for _, what := range slices.Sorted(maps.Keys(r.Errors)) {
		_, err = fmt.Fprintf(w, "  %8d  %s\n", r.Errors[what], what)
	}
	return err
}

func decimal(n uint64) string { return fmt.Sprint(n) }

// rows returns the rows of the summary table: one per operation, plus the total unless there is exactly one operation.
func (r *Result) rows() []OpResult {
	if len(r.Ops) == 1 {
		return r.Ops
	}
	return append(slices.Clone(r.Ops), r.Total)
}

// connections describes, for the summary, how the workers used their connections.
func (r *Result) connections() string {
	switch {
	case !r.Persistent:
		return "a new connection for each request"
	case r.Pipeline == 1:
		return "one request at a time on a persistent connection"
	}
	return fmt.Sprintf("%d requests in flight on each connection", r.Pipeline)
}

// formatLatency formats a latency given in microseconds. It returns "-" if o had no successful responses.
func (o *OpResult) formatLatency(us float64) string {
	if o.Good == 0 {
		return "-"
	}
	return formatMicros(us)
}

// formatMicros formats a duration of us microseconds in µs, ms or s, with about three significant digits.
func formatMicros(us float64) string {
	switch {
	case us < 999.5:
		return fmt.Sprintf("%.3g µs", us)
	case us < 999.5e3:
		return fmt.Sprintf("%.3g ms", us/1e3)
	}
	return fmt.Sprintf("%.2f s", us/1e6)
}
