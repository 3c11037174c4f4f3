package main

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestComparison checks a table with ratios per round, a figure that one column lacks, and a marked round.
func TestComparison(t *testing.T) {
	l := &lab{ctx: t.Context(), rounds: 3, stderr: io.Discard}
	table := l.newTable("Invented results")
	rates := map[string][]float64{"new": {300, 100, 800}, "old": {100, 200, 200}}
	var order []string
	alternate(l, []string{"new", "old"}, func(name string) {
		round := len(order) / 2
		order = append(order, name)
		table.add(name, "rate", rates[name][round])
		table.add(name, "never known", unknown)
		table.addWithheld(name, "work", rates[name][round]/60)
	})
	if want := []string{"new", "old", "old", "new", "new", "old"}; !slices.Equal(order, want) {
		t.Errorf("the order was %v, want %v", order, want)
	}
	table.add("old", "once", 2.5)
	var out bytes.Buffer
	testutil.OK(t, render(&out, []block{table.block()}))
	testutil.Golden(t, "comparison.txt", out.String())
}

// TestFailureCleansUp checks that a failed step ends a benchmark, and that its cleanups run from the last to the first.
func TestFailureCleansUp(t *testing.T) {
	var steps []int
	l, broken := &lab{ctx: t.Context()}, errors.New("broken")
	err := l.try(func(l *lab) {
		l.cleanup(func() { steps = append(steps, 3) })
		l.scope(func() { l.cleanup(func() { steps = append(steps, 1) }) })
		l.cleanup(func() { steps = append(steps, 2) })
		l.check(broken)
		t.Error("the benchmark continued")
	})
	if err != broken || !slices.Equal(steps, []int{1, 2, 3}) {
		t.Errorf("got %v after the cleanups %v", err, steps)
	}
}

func TestWithheld(t *testing.T) {
	before := machineTimeOf(procfs.CPUStat{User: 100, System: 50, Idle: 1000, Iowait: 10, Steal: 20, Guest: 70})
	after := machineTimeOf(procfs.CPUStat{User: 200, Nice: 5, System: 75, Idle: 1040, Iowait: 10, Steal: 50, Guest: 99})
	if got := after.since(before).withheld(); got != 15 {
		t.Errorf("%v %% were withheld, want 15", got)
	}
	if got := (machineTime{}).withheld(); !math.IsNaN(got) {
		t.Errorf("without statistics: got %v, want unknown", got)
	}
}
