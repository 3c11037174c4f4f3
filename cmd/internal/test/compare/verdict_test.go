package main

import (
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

// A runner stands for a build.
type runner = func(s scenario, short bool) (result, error)

// measuring returns a build whose runs measure the given values of o in turn. NaN means that a run lacks o.
func measuring(o *outcome, values ...float64) runner {
	runs := 0
	return func(_ scenario, short bool) (result, error) {
		value := values[runs%len(values)]
		runs++
		if math.IsNaN(value) || short && o.needsFullRun() {
			return result{}, nil
		}
		return result{values: map[*outcome]float64{o: value}}, nil
	}
}

func TestVerdict(t *testing.T) {
	type values = []float64
	for _, test := range []struct {
		name     string
		outcome  *outcome
		old, new values
		want     verdict
		runs     int
	}{
		{"equal", loginsLost, values{7}, values{7}, same, 1},
		{"at the margin", loginsLost, values{100}, values{115}, same, 1},
		{"beyond the margin", loginsLost, values{100}, values{116}, worse, runsToConfirm},
		{"fewer losses", loginsLost, values{50}, values{0}, better, 1},
		{"one job in every run", jobsLost, values{0}, values{1}, worse, runsToConfirm},
		{"one election", leaderChanges, values{0}, values{1, 0}, same, 2},
		{"refuted by the last run", errorCount, values{0}, values{9, 9, 9, 0}, same, runsToConfirm},
		{"overlapping ranges", loginsLost, values{0, 40}, values{30, 80}, same, 2},
		{"lower ratio", jobsTaken, values{1, 0.9}, values{0.4, 0.5}, worse, runsToConfirm},
		{"higher ratio", hitPercent, values{30}, values{40}, better, 1},
		{"accepted", pagesRefused, values{0}, values{500}, acceptedLoss, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := comparison{
				runOld:   measuring(test.outcome, test.old...),
				runNew:   measuring(test.outcome, test.new...),
				accepted: acceptedList{{outcome: pagesRefused, reason: "intended"}},
			}
			got := c.try(draw(1)).findings
			if len(got) != 1 || got[0].verdict != test.want || len(got[0].new) != test.runs {
				t.Errorf("got %+v, want %s after %d runs", got, test.want, test.runs)
			}
		})
	}
}

func TestLossNeedsEveryRun(t *testing.T) {
	c := comparison{runOld: measuring(jobLogBytes, 100), runNew: measuring(jobLogBytes, 900, math.NaN())}
	if losses := c.try(draw(1)).losses(); losses != nil {
		t.Errorf("a single measurement has confirmed %v", losses)
	}
}

// The noise has a standard deviation of half the margin, so one pair of runs in 13 looks like a loss.
func TestNoiseIsNoLoss(t *testing.T) {
	noisy := func(seed uint64) runner {
		random := rand.New(rand.NewPCG(seed, 0))
		values := make([]float64, 3000)
		for i := range values {
			values[i] = 50 + random.NormFloat64()*hitPercent.margin.absolute/2
		}
		return measuring(hitPercent, values...)
	}
	c, s := comparison{runOld: noisy(1), runNew: noisy(2)}, draw(1)
	for range 2000 {
		if got := c.try(s); got.losses() != nil {
			t.Fatalf("noise counts as a loss: %+v", got.findings)
		}
	}
}

func TestReport(t *testing.T) {
	good := func() runner { return measuring(loginsLost, 0) }
	bad := func() runner { return measuring(loginsLost, 40, 42) }
	broken := func(scenario, bool) (result, error) { return result{}, errors.New("n1 has exited") }
	ample, tight := matching(t, "disk=ample")[0], matching(t, "disk=tight")[0]
	accepted := acceptedList{{outcome: loginsLost, reason: "intended"}}
	for _, test := range []struct {
		comparison
		passes bool
		want   string
	}{
		{comparison{runOld: good(), runNew: good()}, true, "2 passed, 0 failed, 0 skipped"},
		{comparison{runOld: good(), runNew: bad()}, false, "logins-lost 0 40-42 4 WORSE"},
		{comparison{runOld: good(), runNew: bad(), accepted: accepted}, true, "accepted: intended"},
		{comparison{runOld: good(), runNew: broken}, false, "the new build cannot complete it: n1 has exited"},
		{comparison{runOld: broken, runNew: good()}, false, "0 passed, 0 failed, 2 skipped"},
		{comparison{runOld: good(), runNew: good(), mountErr: errors.New("no root")}, true,
			tight.String() + " skipped: no root"},
	} {
		opts := options{seeds: []uint64{ample.seed, tight.seed}}
		var out strings.Builder
		err := report(&out, opts, test.runAll(t.Context(), opts.seeds, 1, io.Discard))
		words := strings.Join(strings.Fields(out.String()), " ")
		if (err == nil) != test.passes || !strings.Contains(words, test.want) {
			t.Errorf("want %q and passes = %v, got the error %v after:\n%s", test.want, test.passes, err, &out)
		}
	}
}

func TestJobLedger(t *testing.T) {
	q := jobQueue{enqueued: numbered("job", 5), received: map[string]int{}, inDoubt: 1}
	for _, reply := range []string{"[queue job:0/abc]", null, "[job:0/abc job:1/abc unacknowledged/abc]"} {
		q.receive(wordsOf(reply))
	}
	if lost, repeated := q.balance(); lost != 2 || repeated != 1 {
		t.Errorf("%d jobs are lost and %d repeated, want 2 and 1", lost, repeated)
	}
}
