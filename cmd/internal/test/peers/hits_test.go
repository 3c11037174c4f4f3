package main

import (
	"math"
	"reflect"
	"testing"
	"time"
)

// TestCacheSteps checks that the seed determines a workload.
func TestCacheSteps(t *testing.T) {
	w := cacheWorkloads[0]
	w.reads = 5000
	if steps := w.steps(1); !reflect.DeepEqual(steps, w.steps(1)) || reflect.DeepEqual(steps, w.steps(2)) {
		t.Error("the steps must be equal for one seed, and differ for two seeds")
	}
}

// TestTTLShares checks that each TTL has its share even among the most popular keys.
func TestTTLShares(t *testing.T) {
	for _, w := range cacheWorkloads {
		percent := map[time.Duration]float64{}
		for rank := range 1000 {
			percent[w.ttlOf(rank)] += 0.1
		}
		for _, want := range w.ttls {
			if got := percent[want.ttl]; math.Abs(got-want.percent) > 0.5 {
				t.Errorf("%s: %.1f %% of the keys have the TTL %v, want %v %%", w.name, got, want.ttl, want.percent)
			}
		}
	}
}
