package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
)

// A comparison runs scenarios on two builds.
type comparison struct {
	// runOld and runNew run a scenario once. A short run measures only the earlyOutcomes.
	runOld, runNew func(s scenario, short bool) (result, error)
	accepted       acceptedList
	mountErr       error // mountErr says why small disks cannot be mounted, or is nil.
}

// A trial is the comparison of both builds in one scenario.
type trial struct {
	scenario   scenario
	findings   []finding
	firstError error // firstError is an example of the errors that the new build's clients have counted.
	skipped    error // skipped says why the builds could not be compared.
	failed     error // failed says why the new build could not complete the scenario.
}

// runAll tries the scenarios of seeds, up to jobs at a time, and returns the trials in the order of their seeds. If ctx
// is canceled, it returns the trials that were complete by then.
func (c comparison) runAll(ctx context.Context, seeds []uint64, jobs int, progress io.Writer) []trial {
	pending := make(chan uint64, len(seeds))
	for _, seed := range seeds {
		pending <- seed
	}
	close(pending)
	var trials []trial
	var mu sync.Mutex // mu guards trials and progress.
	concurrently(jobs, func(int) {
		for seed := range pending {
			t := c.try(draw(seed))
			if ctx.Err() != nil {
				return
			}
			mu.Lock()
			trials = append(trials, t)
			fmt.Fprintf(progress, "%d of %d: seed %d: %s\n", len(trials), len(seeds), seed, t.summary())
			mu.Unlock()
		}
	})
	slices.SortFunc(trials, func(a, b trial) int { return cmp.Compare(a.scenario.seed, b.scenario.seed) })
	return trials
}

// try runs s on both builds until every loss is refuted, accepted or confirmed.
func (c comparison) try(s scenario) trial {
	if s.hasSmallDisk() && c.mountErr != nil {
		return trial{scenario: s, skipped: c.mountErr}
	}
	t := trial{scenario: s}
	var oldRuns, newRuns []result
	short := false
	for range runsToConfirm {
		// Both builds run at the same time, so that other load on the machine affects them alike.
		var oldRun, newRun result
		var oldErr, newErr error
		var both sync.WaitGroup
		both.Go(func() { oldRun, oldErr = c.runOld(s, short) })
		both.Go(func() { newRun, newErr = c.runNew(s, short) })
		both.Wait()
		if newErr != nil {
			return trial{scenario: s, failed: newErr}
		}
		if oldErr != nil {
			return trial{scenario: s, skipped: fmt.Errorf("the old build cannot complete it: %w", oldErr)}
		}
		oldRuns = append(oldRuns, oldRun)
		newRuns = append(newRuns, newRun)
		t.firstError = cmp.Or(t.firstError, newRun.firstError)
		t.findings = judge(s, oldRuns, newRuns, c.accepted)
		if len(t.losses()) == 0 {
			break
		}
		short = !slices.ContainsFunc(t.losses(), (*outcome).needsFullRun)
	}
	return t
}

// losses returns the outcomes that are worse and not accepted.
func (t trial) losses() []*outcome {
	var lost []*outcome
	for _, f := range t.findings {
		if f.verdict == worse {
			lost = append(lost, f.outcome)
		}
	}
	return lost
}

func (t trial) summary() string {
	switch {
	case t.failed != nil:
		return "FAILED"
	case t.skipped != nil:
		return "skipped"
	case len(t.losses()) > 0:
		return fmt.Sprint("WORSE ", t.losses())
	}
	return "ok"
}

// concurrently calls f(0) to f(n-1), each in its own goroutine, and waits for them.
func concurrently(n int, f func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}
