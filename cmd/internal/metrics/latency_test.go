package metrics

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/wire"
)

// BenchmarkObserve measures the cost of recording one request's latency.
func BenchmarkObserve(b *testing.B) {
	l := NewLatency(prometheus.NewRegistry())
	for b.Loop() {
		l.Observe(wire.OpGet, wire.OK, time.Millisecond)
	}
}

// TestSlowest checks that the list of slowest requests, which has one entry per command, accepts a request only if it
// is slower than every other request since the last Prometheus scrape.
func TestSlowest(t *testing.T) {
	reg := New()
	observe := Observe(reg, "redis")
	seen := func() map[string]float64 {
		found := map[string]float64{}
		for _, one := range (&Sampler{reg: reg, callers: func(func(string, uint64)) {}}).takeSample().slow {
			found[one.Request] = one.Took
		}
		return found
	}
	observe("eval", wire.OK, time.Second)
	observe("get", wire.OK, time.Millisecond)
	if got := seen(); len(got) != 1 || got["redis eval"] != 1 {
		t.Errorf("first %v", got)
	}
	observe("get", wire.OK, 2*time.Millisecond)
	observe("eval", wire.OK, 3*time.Millisecond)
	if got := seen(); len(got) != 2 || got["redis eval"] != 1 || got["redis get"] != 0.002 {
		t.Errorf("then %v", got)
	}
}
