package snoop

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/lease"
)

// These constants set the range of the latency histograms, in microseconds, and their precision in significant digits.
const (
	minLatency    = 1
	maxLatency    = int64(10 * time.Minute / time.Microsecond)
	latencyDigits = 3
)

// A tally accumulates traffic statistics for all connections. The field recent covers the time since the last printed
// summary, and the field total covers all time before that.
type tally struct {
	mu      sync.Mutex
	started time.Time
	last    time.Time // last is the time of the previous summary.
	recent  counts
	total   counts
}

// These constants identify the kinds of event that the traffic statistics count. They are indexes into the array
// counts.n.
const (
	connected   = iota // connections opened
	ended              // connections ended
	unserved           // connections for which the server was unreachable
	refused            // connections refused because of Config.MaxConns
	undecodable        // request or response streams that had a protocol violation
	unanswered         // requests still pending when their connection ended
	counters
)

// counts holds the traffic statistics for one period.
type counts struct {
	n     [counters]uint64
	bytes [2]int64
	ops   [operations]opCounts
}

type opCounts struct {
	requests, answers, unasked uint64
	bytes                      [2]int64
	statuses                   [256]uint64
	// latencies is a histogram of response times in microseconds. It covers only responses whose request was seen, and
	// is nil if there are none.
	latencies *hdrhistogram.Histogram
	slowest   time.Duration
}

func newTally(now time.Time) *tally { return &tally{started: now, last: now} }

func (t *tally) count(what, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recent.n[what] += uint64(n)
}

func (t *tally) passed(dir direction, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recent.bytes[dir] += int64(n)
}

func (t *tally) request(l *messageLine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	op := &t.recent.ops[indexOf(l.op)]
	op.requests++
	op.bytes[toServer] += l.wire
}

func (t *tally) answer(l *messageLine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	op := &t.recent.ops[indexOf(l.op)]
	op.answers++
	op.bytes[toClient] += l.wire
	op.statuses[l.status]++
	if !l.matched {
		op.unasked++
		return
	}
	op.slowest = max(op.slowest, l.latency)
	if op.latencies == nil {
		op.latencies = hdrhistogram.New(minLatency, maxLatency, latencyDigits)
	}
	us := max(minLatency, min(maxLatency, l.latency.Microseconds()))
	// RecordValue cannot fail, because the latency was clamped to the histogram's range.
	_ = op.latencies.RecordValue(us)
}

// A summary is an output line with the traffic statistics for one period.
type summary struct {
	counts
	from, to time.Time
	whole    bool // whole is true if the summary covers all traffic since the start, rather than one interval.
	open     int
	dropped  uint64 // dropped is the number of output lines dropped since the Snooper started.
}

// interval returns the summary for the time since the previous call, and starts a new period.
func (t *tally) interval(now time.Time) *summary {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.total.add(&t.recent)
	s := &summary{counts: t.recent, from: t.last, to: now, open: t.total.open()}
	t.recent, t.last = counts{}, now
	return s
}

// whole returns the summary of all traffic since the Snooper started.
func (t *tally) whole(now time.Time) *summary {
	t.interval(now)
	t.mu.Lock()
	defer t.mu.Unlock()
	return &summary{counts: t.total, from: t.started, to: now, whole: true, open: t.total.open()}
}

// open returns the number of open connections. The result is meaningful only if c holds the totals since the Snooper
// started, rather than those of one interval.
func (c *counts) open() int { return int(c.n[connected] - c.n[ended]) }

func (c *counts) add(more *counts) {
	for what, n := range more.n {
		c.n[what] += n
	}
	c.bytes[toServer] += more.bytes[toServer]
	c.bytes[toClient] += more.bytes[toClient]
	for op := range c.ops {
		c.ops[op].add(&more.ops[op])
	}
}

func (c *opCounts) add(more *opCounts) {
	c.requests += more.requests
	c.answers += more.answers
	c.unasked += more.unasked
	c.bytes[toServer] += more.bytes[toServer]
	c.bytes[toClient] += more.bytes[toClient]
	for status, n := range more.statuses {
		c.statuses[status] += n
	}
	c.slowest = max(c.slowest, more.slowest)
	switch {
	case more.latencies == nil:
	case c.latencies == nil:
		c.latencies = hdrhistogram.Import(more.latencies.Export())
	default:
		c.latencies.Merge(more.latencies)
	}
}

// all returns the statistics summed over all operations. It leaves out the latencies of WATCH and LEASE, which wait on
// purpose.
func (c *counts) all() *opCounts {
	sum := new(opCounts)
	for op := range c.ops {
		one := c.ops[op]
		if opAt(op) == codec.OpWatch || opAt(op) == lease.OpLease {
			one.latencies, one.slowest = nil, 0
		}
		sum.add(&one)
	}
	return sum
}

// quantile returns the response latency at the given percentile (0 to 100), or 0 if there are no samples.
func (c *opCounts) quantile(percent float64) time.Duration {
	if c.latencies == nil {
		return 0
	}
	return min(c.slowest, time.Duration(c.latencies.ValueAtQuantile(percent))*time.Microsecond)
}
