package main

import (
	"math"
	"testing"
	"time"

	"github.com/distcache/distcache/loadtest"
)

func TestSpread(t *testing.T) {
	for _, c := range []struct {
		in   []float64
		want spread
	}{
		{[]float64{3}, spread{3, 3, 3}},
		{[]float64{5, 1, 3}, spread{3, 1, 5}},
		{[]float64{4, 1, 2, 8}, spread{3, 1, 8}},
		{[]float64{unknown, 2, unknown}, spread{2, 2, 2}},
	} {
		if got := newSpread(c.in); got != c.want {
			t.Errorf("%v: got %v, want %v", c.in, got, c.want)
		}
	}
	if s := newSpread([]float64{unknown}); !math.IsNaN(s.median) || !math.IsNaN(s.minimum) || !math.IsNaN(s.maximum) {
		t.Errorf("spread of no values: got %v, want NaN", s)
	}
}

// TestRatio checks that ratios are computed per round, from the rounds in which both contestants have a result, and not
// from the medians.
func TestRatio(t *testing.T) {
	add := workload{op: opAdd, workers: 1}
	var list samples
	for round, r := range [][2]float64{{100, 10}, {50, 50}, {30, 10}} {
		list = append(list, sample{round, "a", add, metrics{rate: r[0]}}, sample{round, "b", add, metrics{rate: r[1]}})
	}
	list = append(list,
		sample{3, "a", add, metrics{rate: 1e9}}, // b failed in this round
		sample{4, "a", add, metrics{rate: 7}},
		sample{4, "b", add, metrics{rate: 0}},                                // no successful requests
		sample{0, "b", workload{op: opGet, workers: 1}, metrics{rate: 1e-9}}, // a different workload
	)
	if got, want := list.ratio("a", "b", add, rate), (spread{3, 1, 10}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// measured returns a measurement with the given number of successful requests.
func measured(good uint64, used *usage) *measurement {
	latency := loadtest.Latency{P50: 50e3, P99: 99e3}
	total := loadtest.OpResult{Good: good, PerSecond: float64(good) / 2, Latency: latency}
	return &measurement{Result: &loadtest.Result{Total: total}, used: used}
}

func TestMetrics(t *testing.T) {
	disk := uint64(6000)
	const ms = time.Millisecond
	m := measured(100, &usage{load: 10 * ms, disk: &disk, cpu: cpuUsage{
		servers: []time.Duration{8 * ms, 20 * ms, 9 * ms},
		proxies: []time.Duration{6 * ms, 7 * ms}, machine: machineTime{steal: 14, total: 200}}})
	m.leader = 1
	f := newMetrics(m)
	if want := (processCost{leader: 200, follower: 90, proxies: 130, withheld: 7}); f.cost != want {
		t.Errorf("got %+v, want %+v", f.cost, want)
	}
	if f.rate != 50 || f.p50 != 50 || f.p99 != 99 || f.servers != 500 || f.load != 100 || f.disk != 20 {
		t.Errorf("%+v", f)
	}
	m.used.disk = nil
	if f := newMetrics(m); !math.IsNaN(f.disk) || f.load != 100 {
		t.Errorf("disk unknown: %+v", f)
	}
	if f := newMetrics(measured(0, m.used)); f.rate != 0 || !math.IsNaN(f.p50) || !math.IsNaN(f.servers) {
		t.Errorf("no successful requests: got %+v", f)
	}
}

func TestSyncs(t *testing.T) {
	if f := newMetrics(measured(10, &usage{syncs: []uint64{5, 20, 5}})); f.syncs != 3 || f.busiest != 2 {
		t.Errorf("%+v", f)
	}
	if f := newMetrics(measured(10, nil)); !math.IsNaN(f.syncs) || !math.IsNaN(f.busiest) {
		t.Errorf("unknown: %+v", f)
	}
}
