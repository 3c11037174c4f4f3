package main

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fakeReport returns a report with invented results. It includes a contestant with a missing round and unknown resource
// usage, and a round with only errors.
func fakeReport(t *testing.T) *report {
	t.Helper()
	o, _ := newOptions()
	o.rounds, o.sessions = 3, defaultSessions
	o.workloads = []workload{{op: opGet, workers: 1}, {op: opAdd, workers: 64}}
	r := &report{options: o, machine: []string{"2 processors, linux", "bolt: three of them (v1 | v2)"}}
	for _, k := range kinds {
		if k.name == "bolt" || k.name == "etcd" || k.name == "redis" {
			r.entrants = append(r.entrants, entrant{kind: k})
		}
	}
	for i, e := range r.entrants {
		for round := range 3 {
			for _, w := range o.workloads {
				n := float64((i+1)*(round+2)) * 1000 / float64(w.workers)
				f := metrics{rate: n, p50: 1234 / n, p99: 5678 / n, servers: n / 3, load: n / 7, disk: n * 2,
					cost: processCost{n / 6, n / 12, unknown, float64(3 * round * i)}, errors: errorCounts{}}
				if e.name == "redis" {
					f.servers, f.load, f.disk = unknown, unknown, unknown
					f.cost = unknownCost
				}
				if e.name == "etcd" && round == 1 && w.op == opAdd {
					f = metrics{p50: unknown, p99: unknown, servers: unknown, load: unknown, disk: unknown,
						cost: unknownCost, errors: errorCounts{"no | leader": 17}}
				}
				if e.name == "redis" && round == 2 {
					continue
				}
				r.samples = append(r.samples, sample{round, e.name, w, f})
			}
		}
		if e.name != "redis" {
			r.syncs = append(r.syncs, sample{kind: e.name, workload: workload{op: opAdd, workers: 64},
				metrics: metrics{syncs: 0.31 * float64(i+1), busiest: 0.1}})
		}
	}
	r.failures = []string{"round 3: redis did not start\nit says why"}
	return r
}

func TestReport(t *testing.T) {
	var out bytes.Buffer
	testutil.OK(t, render(&out, fakeReport(t).blocks()))
	testutil.Golden(t, "report.txt", out.String())
}

// TestReportAlone checks the report for a run with only distcache and without fsync counts.
func TestReportAlone(t *testing.T) {
	r := fakeReport(t)
	r.entrants, r.syncs, r.failures, r.noSyncs = r.entrants[:1], nil, nil, "not counted: no reason"
	r.samples = r.samples.of("bolt", workload{op: opGet, workers: 1})
	var out bytes.Buffer
	testutil.OK(t, render(&out, r.blocks()))
	testutil.Golden(t, "alone.txt", out.String())
}

func TestNumber(t *testing.T) {
	for _, c := range []struct {
		digits int
		n      float64
		want   string
	}{
		{3, 0, "0"}, {3, 0.0123456, "0.0123"}, {3, 1, "1.00"}, {3, 12.345, "12.3"}, {3, 123.9, "124"},
		{3, 123456, "123456"}, {0, 0.4, "0"}, {0, 1234.5678, "1235"}, {3, unknown, "-"},
	} {
		if got := formatNumber(c.digits, c.n); got != c.want {
			t.Errorf("%v with %d digits: got %q, want %q", c.n, c.digits, got, c.want)
		}
	}
}
