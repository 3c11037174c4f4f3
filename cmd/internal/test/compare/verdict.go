package main

// An outcome is clearly worse if, in runsToConfirm runs of each build, every value of the new build is worse than every
// value of the old build by more than the outcome's margin.
//
// Without the margin, this is the Mann-Whitney rank test with U = 0, which assumes nothing about the distribution of
// the noise. Equal builds fall into that order with a probability of at most 1 in 70, the number of ways to choose 4 of
// 8 runs. A margin of two standard deviations of normal noise lowers that to less than 1 in 100,000.
//
// One pair of values within the margin refutes a loss, so most scenarios need only one run of each build.
const runsToConfirm = 4

// A verdict says how an outcome of the new build compares with the old build's.
type verdict string

const (
	same         verdict = "same"
	better       verdict = "better"
	worse        verdict = "WORSE"
	acceptedLoss verdict = "accepted"
)

// A finding compares one outcome of one scenario.
type finding struct {
	outcome  *outcome
	old, new []float64 // old and new hold one value per run.
	verdict  verdict
	reason   string // reason says why a loss is accepted.
}

// judge returns a finding for each outcome that both builds have measured in s.
func judge(s scenario, oldRuns, newRuns []result, accepted acceptedList) []finding {
	var findings []finding
	for _, o := range outcomes {
		f := finding{outcome: o, old: valuesOf(o, oldRuns), new: valuesOf(o, newRuns), verdict: same}
		if len(f.old) == 0 || len(f.new) == 0 {
			continue
		}
		switch {
		case isAlwaysWorse(o, f.old, f.new):
			f.verdict = better
		case isAlwaysWorse(o, f.new, f.old):
			f.verdict = worse
			f.reason = accepted.reasonFor(s, o)
		}
		if f.reason != "" {
			f.verdict = acceptedLoss
		}
		missesRuns := len(f.old) < len(oldRuns) || len(f.new) < len(newRuns)
		if f.verdict == worse && missesRuns {
			continue // The loss cannot be confirmed.
		}
		findings = append(findings, f)
	}
	return findings
}

func valuesOf(o *outcome, runs []result) []float64 {
	var values []float64
	for _, run := range runs {
		if value, ok := run.values[o]; ok {
			values = append(values, value)
		}
	}
	return values
}

// isAlwaysWorse reports whether each of values is worse than each of others.
func isAlwaysWorse(o *outcome, values, others []float64) bool {
	for _, value := range values {
		for _, other := range others {
			if !o.isWorse(value, other) {
				return false
			}
		}
	}
	return true
}
