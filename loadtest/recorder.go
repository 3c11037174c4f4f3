package loadtest

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// These are the limits of the latency histograms, in nanoseconds. The histograms keep 3 significant digits, or 2 in the
// time series.
const (
	minLatency = int64(time.Microsecond)
	maxLatency = int64(time.Minute)
)

// maxErrors is how many distinct error messages are counted separately. Each message is truncated to maxErrorText
// bytes.
const (
	maxErrors    = 20
	maxErrorText = 200
)

// Interval is the period that each [Point] of a benchmark's time series covers.
const Interval = 100 * time.Millisecond

// A recorder collects the latencies and errors of a benchmark. Workers are sharded across several recorders to reduce
// lock contention.
type recorder struct {
	mu      sync.Mutex
	latency [codec.ClientOps]*hdrhistogram.Histogram // latency holds the latencies of successful responses.
	missed  [codec.ClientOps]uint64                  // missed counts "not found" responses.
	errors  map[string]uint64
	failed  [codec.ClientOps]uint64
	// interval holds the latencies recorded since the last sample of the time series.
	interval       *hdrhistogram.Histogram
	intervalErrors uint64
}

func newRecorder() *recorder {
	r := &recorder{errors: make(map[string]uint64), interval: hdrhistogram.New(minLatency, maxLatency, 2)}
	for op := range r.latency {
		r.latency[op] = hdrhistogram.New(minLatency, maxLatency, 3)
	}
	return r
}

func (r *recorder) good(op wire.Op, took time.Duration, missed bool) {
	ns := min(max(int64(took), minLatency), maxLatency)
	r.mu.Lock()
	_ = r.latency[codec.OpIndex(op)].RecordValue(ns)
	_ = r.interval.RecordValue(ns)
	if missed {
		r.missed[codec.OpIndex(op)]++
	}
	r.mu.Unlock()
}

func (r *recorder) bad(op wire.Op, what string) {
	r.mu.Lock()
	r.count(what)
	r.failed[codec.OpIndex(op)]++
	r.intervalErrors++
	r.mu.Unlock()
}

// count increments the counter for the given error message. The caller must hold r.mu.
func (r *recorder) count(what string) {
	what = what[:min(len(what), maxErrorText)]
	if _, known := r.errors[what]; !known && len(r.errors) >= maxErrors {
		what = "other errors"
	}
	r.errors[what]++
}

// connError counts an error that is not tied to a request, such as a failure to connect.
func (r *recorder) connError(what string) {
	r.mu.Lock()
	r.count(what)
	r.intervalErrors++
	r.mu.Unlock()
}

// A series builds a benchmark's time series by merging the statistics of several recorders.
type series struct {
	recorders []*recorder
	merged    *hdrhistogram.Histogram
	recent    *hdrhistogram.Histogram // latencies recorded since the previous progress report
	bad       uint64                  // bad counts all errors so far.
	points    []Point
}

func newSeries(recorders []*recorder) *series {
	return &series{recorders: recorders, merged: hdrhistogram.New(minLatency, maxLatency, 2),
		recent: hdrhistogram.New(minLatency, maxLatency, 2)}
}

// addPoint appends a point to the benchmark's time series, which covers the responses since the previous point. The
// argument is the time since the benchmark started.
func (s *series) addPoint(at time.Duration) {
	s.merged.Reset()
	var bad uint64
	for _, r := range s.recorders {
		r.mu.Lock()
		s.merged.Merge(r.interval)
		bad += r.intervalErrors
		r.interval.Reset()
		r.intervalErrors = 0
		r.mu.Unlock()
	}
	s.recent.Merge(s.merged)
	s.bad += bad
	p := Point{At: at.Seconds(), Good: uint64(s.merged.TotalCount()), Errors: bad}
	if h := s.merged; p.Good > 0 {
		p.P50 = micros(h.ValueAtQuantile(50))
		p.P99 = micros(h.ValueAtQuantile(99))
		p.Max = micros(h.Max())
	}
	s.points = append(s.points, p)
}

// live returns the statistics for a progress report, which cover the period since the previous report. The first
// argument is the time since the benchmark started. The second is the length of the period.
func (s *series) live(at, since time.Duration) Live {
	l := Live{At: at, Rate: float64(s.recent.TotalCount()) / since.Seconds(), Errors: s.bad}
	if s.recent.TotalCount() > 0 {
		l.P50 = time.Duration(s.recent.ValueAtQuantile(50))
		l.P99 = time.Duration(s.recent.ValueAtQuantile(99))
	}
	s.recent.Reset()
	return l
}

func micros(ns int64) float64 { return float64(ns) / 1e3 }
