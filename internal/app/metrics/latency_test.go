package metrics

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/wire"
)

// What a request costs whose time is noted.
func BenchmarkObserve(b *testing.B) {
	l := NewLatency(prometheus.NewRegistry())
	for b.Loop() {
		l.Observe(wire.OpGet, wire.OK, time.Millisecond)
	}
}

// Of each command the slowest request of the last minute is known, if it was the slowest of all for a while.
func TestSlowest(t *testing.T) {
	reg := New()
	observe := Observe[string](reg, "redis")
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
