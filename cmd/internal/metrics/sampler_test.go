package metrics

import (
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// TestSampler checks the rates, latency percentiles, slowest requests and history that a Sampler derives from known
// counter values.
func TestSampler(t *testing.T) {
	reg, stats, gets := New(), server.ConnStats{}, map[wire.Status]uint64{}
	took := NewLatency(reg)
	reg.MustRegister(Collector(func(out Out) {
		out.Listener("", &stats)
		collectRequests(out, func(op wire.Op, status wire.Status) uint64 {
			if op != wire.OpGet {
				return 0
			}
			return gets[status]
		})
	}))
	durations := map[string]float64{"log_write": 0.04, "batch_wait": 0.05, "batch": 0.15, "apply": 0.01}
	histograms := map[string]prometheus.Histogram{}
	for name := range durations {
		histograms[name] = prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "distcache_" + name + "_duration_seconds"})
		reg.MustRegister(histograms[name])
	}
	var told *loadstats.Recent
	asked := map[string]uint64{"10.0.0.7": 0, "10.0.0.8": 0, "gone": 1000}
	s := NewSampler(reg, func(r *loadstats.Recent) { told = r }, func(add func(string, uint64)) {
		for caller, n := range asked {
			add(caller, n/2)
			add(caller, n-n/2)
		}
	})
	begun := time.Now()
	var now *sample
	for second := range 2*samplesPerStep + 1 {
		now = s.takeSample()
		now.at = begun.Add(time.Duration(second) * time.Second)
		s.add(now, second > 0 && second%samplesPerStep == 0)
		for i := range 100 {
			d := 300 * time.Microsecond
			if i >= 97 {
				d = 20 * time.Millisecond
			}
			took.Observe(wire.OpGet, wire.OK, d)
		}
		for name, d := range durations {
			histograms[name].Observe(d)
		}
		gets[wire.OK] += 90
		gets[wire.NotOK] += 8
		gets[wire.Disconnected] += 2
		stats.Connections = 12
		asked["10.0.0.7"] += 80
		asked["10.0.0.8"] += 20
		asked["gone"] = 5
	}
	last := s.Stats()
	r := last.Recent
	if r.Rate != 100 || r.Hits != 90 || r.Misses != 8 || r.Failed != 2 || r.Connections != 12 ||
		math.Abs(r.LogSync-0.04) > 1e-6 || r.Busiest != "10.0.0.7" || r.BusiestPart != 0.8 {
		t.Errorf("%+v", r)
	}
	if r.P50 < 250e-6 || r.P50 > 500e-6 || r.P99 < 10e-3 || r.P99 > 25e-3 {
		t.Errorf("got p50 %v s and p99 %v s, want 250-500 µs and 10-25 ms", r.P50, r.P99)
	}
	if !reflect.DeepEqual(*told, r) || len(last.Protocols) != 1 || last.Protocols[0].Requests != r.Requests {
		t.Errorf("callback got %+v, per-protocol statistics are %+v; want both to match Recent", *told, last.Protocols)
	}
	if want := (loadstats.Slow{Request: "distcache get", Took: 0.02}); len(r.Slowest) != 2 || r.Slowest[0] != want {
		t.Errorf("the slowest requests are %+v", r.Slowest)
	}
	want := loadstats.Slow{Request: loadstats.Writes, Took: 0.2, Waited: 0.05, Log: 0.04, Majority: 0.1, Apply: 0.01}
	if len(r.Slowest) != 2 || r.Slowest[1] != want || r.Round != want.Majority {
		t.Errorf("wrong write latency breakdown: got %+v, quorum time %v s", r.Slowest, r.Round)
	}
	if h := last.History; len(h.Rate) != 2 || len(h.Memory) != 2 || h.Rate[0] != 100 || h.Rate[1] != 100 {
		t.Errorf("the history is %+v", h)
	}
	for range historySteps {
		s.add(now, true)
	}
	if n := len(s.Stats().History.Rate); n != historySteps {
		t.Errorf("the history has %d values", n)
	}
}

func BenchmarkSample(b *testing.B) {
	reg := New()
	NewLatency(reg)
	AddServer(reg, func() server.Stats { return server.Stats{} })
	s := NewSampler(reg, nil, func(func(string, uint64)) {})
	for b.Loop() {
		s.add(s.takeSample(), false)
	}
}
