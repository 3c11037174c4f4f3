package metrics

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/wire"
)

// Latencies are the bounds of histograms of how long requests take, in seconds.
var Latencies = []float64{
	50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, 0.1, 0.25, 0.5, 1, 2.5, 5,
}

// A Latency is a histogram of how long requests take. Its method Observe is for server.Config.
type Latency struct {
	byOp     [wire.ClientOps]prometheus.Observer
	lazyByOp [endOfOps - wire.OpRead]func() prometheus.Observer // of operations that only newer clients send, when they do
	slowest
}

// endOfOps follows the last operation that clients send.
const endOfOps = wire.OpLoad + wire.StateOpsNow

// NewLatency registers a Latency.
func NewLatency(reg prometheus.Registerer) *Latency {
	vec := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "distcache_request_duration_seconds",
		Help:    "Time from a request's arrival to its answer.",
		Buckets: Latencies,
	}, []string{"operation"})
	l := new(Latency)
	reg.MustRegister(vec, l.slowest.collector("distcache"))
	for i := range l.byOp {
		l.byOp[i] = vec.WithLabelValues(operation(wire.OpAt(i)))
	}
	for i := range l.lazyByOp {
		l.lazyByOp[i] = sync.OnceValue(func() prometheus.Observer {
			return vec.WithLabelValues(operation(wire.OpRead + wire.Op(i)))
		})
	}
	return l
}

// Observe records one answer.
func (l *Latency) Observe(op wire.Op, _ wire.Status, took time.Duration) {
	if i := op.Index(); i < len(l.byOp) {
		l.byOp[i].Observe(took.Seconds())
	} else if op >= wire.OpRead && op < endOfOps {
		l.lazyByOp[op-wire.OpRead]().Observe(took.Seconds())
	} else {
		return
	}
	if l.exceeds(took) {
		l.record(operation(op), took)
	}
}

// Observe registers a histogram of how long the commands of another protocol take, and returns what its server tells
// them.
func Observe[Command any](reg prometheus.Registerer, protocol string) func(Command, wire.Status, time.Duration) {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "distcache_frontend_request_duration_seconds",
		Help: "Time from the arrival of a command of another protocol to its end, but for what it waited for " +
			"something to take.",
		Buckets:     Latencies,
		ConstLabels: prometheus.Labels{"protocol": protocol},
	})
	s := new(slowest)
	reg.MustRegister(h, s.collector(protocol))
	return func(c Command, _ wire.Status, took time.Duration) {
		h.Observe(took.Seconds())
		if s.exceeds(took) {
			s.record(fmt.Sprint(c), took)
		}
	}
}

// slowest has the slowest requests of the last minute, one of each command. Between two scrapes only those are looked
// at that took longer than all before: others pay for one comparison.
type slowest struct {
	maxNanos atomic.Int64 // how long a request has taken since the last scrape

	mu        sync.Mutex
	byCommand map[string]slowRequest // by command
}

type slowRequest struct {
	took  time.Duration
	until time.Time
}

// slowRequestTTL is for how long a slow request is of interest.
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
			out.Gauge("slowest_request_duration_seconds", "How long the slowest request of the last minute took, for "+
				"commands that had the slowest one for a while.", one.took.Seconds(), "protocol", protocol,
				"command", command)
		}
	}
}
