package metrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
)

// Latencies lists the bucket bounds of the request latency histograms, in seconds.
var Latencies = []float64{
	50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, 0.1, 0.25, 0.5, 1, 2.5, 5,
}

// A Latency records request latency histograms for distcache's own protocol, one per operation. Use its Observe method
// as server.Config.Observe.
type Latency struct {
	byOp [codec.ClientOps]prometheus.Observer
	// lazyByOp holds the latency histograms of the operations that extend the original distcache protocol. Many servers
	// never receive them, so each histogram is created on first use.
	lazyByOp [endOfOps - codec.OpRead]func() prometheus.Observer
	slowest
}

// endOfOps is one more than the highest operation code that clients send.
const endOfOps = forward.OpSettle + 1

// NewLatency returns a Latency whose metrics are registered with reg.
func NewLatency(reg prometheus.Registerer) *Latency {
	vec := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "distcache_request_duration_seconds",
		Help:    "Time from receiving a request to responding to it.",
		Buckets: Latencies,
	}, []string{"operation"})
	l := new(Latency)
	reg.MustRegister(vec, l.slowest.collector("distcache"))
	for i := range l.byOp {
		l.byOp[i] = vec.WithLabelValues(operation(codec.OpAt(i)))
	}
	for i := range l.lazyByOp {
		l.lazyByOp[i] = sync.OnceValue(func() prometheus.Observer {
			return vec.WithLabelValues(operation(codec.OpRead + wire.Op(i)))
		})
	}
	return l
}

// Observe records the latency of one request. It ignores unknown operations.
func (l *Latency) Observe(op wire.Op, _ wire.Status, took time.Duration) {
	if i := codec.OpIndex(op); i < len(l.byOp) {
		l.byOp[i].Observe(took.Seconds())
	} else if op >= codec.OpRead && op < endOfOps {
		l.lazyByOp[op-codec.OpRead]().Observe(took.Seconds())
	} else {
		return
	}
	if l.exceeds(took) {
		l.record(operation(op), took)
	}
}

// Observe registers a latency histogram for the named protocol, such as "redis". It returns the callback through which
// that protocol's server reports each command's duration.
func Observe(reg prometheus.Registerer, protocol string) func(string, wire.Status, time.Duration) {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "distcache_frontend_request_duration_seconds",
		Help: "Duration of Redis, memcached and stunnel requests, excluding the time that blocking commands wait " +
			"for data. A transaction or script counts once.",
		Buckets:     Latencies,
		ConstLabels: prometheus.Labels{"protocol": protocol},
	})
	s := new(slowest)
	reg.MustRegister(h, s.collector(protocol))
	return func(command string, _ wire.Status, took time.Duration) {
		h.Observe(took.Seconds())
		if s.exceeds(took) {
			s.record(command, took)
		}
	}
}

// The type slowest remembers the slow requests of the past minute, at most one per command. It records a request only
// if no slower request has been seen since the latest Prometheus scrape. Most requests therefore cost just one atomic
// load and a comparison.
type slowest struct {
	maxNanos atomic.Int64 // the longest request duration since the last scrape

	mu        sync.Mutex
	byCommand map[string]slowRequest
}

type slowRequest struct {
	took  time.Duration
	until time.Time
}

// slowRequestTTL is how long a request stays in the list of slowest requests.
const slowRequestTTL = time.Minute

func (s *slowest) exceeds(took time.Duration) bool { return int64(took) > s.maxNanos.Load() }

func (s *slowest) record(command string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxNanos.Store(max(s.maxNanos.Load(), int64(took)))
	now := time.Now()
	if last := s.byCommand[command]; took > last.took || now.After(last.until) {
		if s.byCommand == nil {
			s.byCommand = make(map[string]slowRequest)
		}
		s.byCommand[command] = slowRequest{took, now.Add(slowRequestTTL)}
	}
}

func (s *slowest) collector(protocol string) Collector {
	return func(out Out) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.maxNanos.Store(0)
		now := time.Now()
		for command, one := range s.byCommand {
			if now.After(one.until) {
				delete(s.byCommand, command)
				continue
			}
			out.Gauge("slowest_request_duration_seconds", "Duration of the slowest request in the last minute, by "+
				"command. Only requests that set a new maximum since the previous collection are considered.",
				one.took.Seconds(), "protocol", protocol, "command", command)
		}
	}
}
