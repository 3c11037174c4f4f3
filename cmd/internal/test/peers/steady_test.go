package main

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestTimeline checks that a request counts for the window in which it completes, even if it spans a whole window.
func TestTimeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		times := &timeline{began: time.Now(), windows: make([][]time.Duration, 3)}
		request := func(took time.Duration) {
			sent := time.Now()
			time.Sleep(took)
			times.record(sent)
		}
		for i := range 200 {
			request(time.Duration(200-i) * 10 * time.Microsecond)
		}
		request(4 * time.Second)
		request(time.Minute) // completes after the last window
		var got []string
		for i := range times.windows {
			got = append(got, fmt.Sprintf("%.1f/s %.2f ms", times.point(i).rate, times.point(i).p99))
		}
		if got, want := strings.Join(got, ", "), "100.0/s 1.98 ms, 0.0/s NaN ms, 0.5/s 4000.00 ms"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestMeasureFiles(t *testing.T) {
	file := func(size int) *fstest.MapFile { return &fstest.MapFile{Data: make([]byte, size)} }
	got := measureFiles(fstest.MapFS{"state.db": file(1), "raft.db": file(10), "wal/1.wal": file(100),
		"snapshots/state.db": file(1000)})
	if want := (fileSizes{state: 1, log: 110, total: 1111}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// fakeSteadyReport returns a report with invented results. The second run has a window without any response.
func fakeSteadyReport() *report {
	const mib = 1 << 20
	o := &options{steady: true, duration: 4 * window, size: 1024, sessions: 100, workloads: []workload{{opSet, 64, 0}}}
	ours := entrant{kind: kind{name: "resp3"}, release: "dc_server 1.2.3-dev+1a2b3c4d (go1.26.8, linux/amd64)"}
	theirs := entrant{kind: kind{name: "valkey", source: valkeyPackage}, release: "Valkey server v=9.1.0 sha=0"}
	return &report{options: o, results: results{steady: []*steadyRun{
		{entrant: ours, cost: processCost{61, 46, unknown, 3.1}, live: 100 * mib, points: []point{
			{6000, 20, fileSizes{130 * mib, 110 * mib, 240 * mib}, 0},
			{6400, 22, fileSizes{150 * mib, 200 * mib, 350 * mib}, 0},
			{3100, 95, fileSizes{180 * mib, 120 * mib, 300 * mib}, 12.5},
			{6600, 18, fileSizes{180 * mib, 130 * mib, 310 * mib}, 0}}},
		{entrant: theirs, cost: unknownCost, live: 100 * mib, errors: errorCounts{"timeout": 3}, points: []point{
			{8000, 9, fileSizes{total: 120 * mib}, 0},
			{0, unknown, fileSizes{total: 120 * mib}, 0},
			{9000, 2400, fileSizes{total: 260 * mib}, 0},
			{8500, 11, fileSizes{total: 140 * mib}, 0}}},
	}}}
}

func TestSteadyReport(t *testing.T) {
	var out bytes.Buffer
	testutil.OK(t, render(&out, fakeSteadyReport().blocks()))
	testutil.Golden(t, "steady.txt", out.String())
}

func TestChart(t *testing.T) {
	runs := fakeSteadyReport().steady
	testutil.Golden(t, "steady.svg", drawChart(runs))

	runs[1].points = runs[1].points[1:2]
	if svg := drawChart(runs[1:]); strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") {
		t.Errorf("the chart of a run without responses has invalid numbers:\n%s", svg)
	}
}

func TestAxes(t *testing.T) {
	for want, a := range map[string]axis{
		"[0 2000 4000 6000 8000]": linearAxis(6100),
		"[0 1]":                   linearAxis(0),
		"[10 30 100 300]":         logAxis(12, 101),
		"[10 30]":                 logAxis(10, 10),
		"[0 2]":                   timeAxis(2),
		"[0 30 60 90 120 150 180 210 240 270 300]":     timeAxis(300),
		"[0 5400 10800 16200 21600 27000 32400 37800]": timeAxis(40_000),
	} {
		if got := fmt.Sprint(a.ticks); got != want {
			t.Errorf("got ticks %s, want %s", got, want)
		}
	}
}

// TestSteadyEndToEnd runs two builds for one window each, and checks the report and the chart.
func TestSteadyEndToEnd(t *testing.T) {
	bin := buildServer(t)
	path := filepath.Join(t.TempDir(), "chart.svg")
	report := runBench(t, "-steady -duration 2s -sessions 100 -chart "+path+" -baseline "+bin)
	matchAll(t, report, `resp3 [1-9]\d* \(\S+\) \S+ \(\S+\) 1\.0 2 s`, `withheld % resp3 \d\S* \d\S* - \d`,
		`resp3-base 0( \d+ \(\S+\)){4}`, "none: every")
	svg, err := os.ReadFile(path)
	testutil.OK(t, err)
	var image struct {
		Texts []string `xml:"text"`
	}
	testutil.OK(t, xml.Unmarshal(svg, &image))
	matchAll(t, strings.Join(image.Texts, "|"), `^distcache \S+\|distcache \S+, resp3-base\|Operations per second`)
}
