package lincheck

import (
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// These are the possible results of a linearizability check. The function [Verdict] may replace NotLinearizable with a
// more specific description, such as "stale read".
const (
	OK              = ""
	NotLinearizable = "not linearizable"
	Unknown         = "unknown" // the search reached its step limit: neither a pass nor a violation
)

// These constants limit a linearizability search. They count model steps instead of time, so that the verdict does not
// depend on the speed of the machine. A history with a stall has many overlapping calls, and can need 3.5 million
// steps.
const (
	baseSteps    = 1 << 23
	stepsPerCall = 1 << 6
)

// A Span is the time from a call to its response.
type Span struct{ Call, Ret time.Duration }

// Search checks whether concurrent calls are linearizable, using the Porcupine library. It returns [OK],
// [NotLinearizable] or [Unknown].
//
// The arguments start and step define the sequential model. start is its initial state. step returns the states that
// can follow state s after call i, or none if the call's response is impossible in s.
func Search[S comparable](calls []Span, start S, step func(s S, i int) []S) string {
	return searchWithin(baseSteps+stepsPerCall*len(calls), calls, start, step)
}

// searchWithin is like Search, and gives up after maxSteps calls of step.
func searchWithin[S comparable](maxSteps int, calls []Span, start S, step func(s S, i int) []S) string {
	history := make([]porcupine.Operation, len(calls))
	for i, c := range calls {
		history[i] = porcupine.Operation{Input: i, Call: int64(c.Call), Return: int64(c.Ret)}
	}
	stepsLeft, seed := maxSteps, maphash.MakeSeed()
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{start} },
		Hash: func(s any) uint64 { return maphash.Comparable(seed, s.(S)) },
		Step: func(s, i, _ any) (next []any) {
			stepsLeft--
			if stepsLeft < 0 {
				return nil // Abort the search by rejecting every further step.
			}
			for _, n := range step(s.(S), i.(int)) {
				next = append(next, n)
			}
			return next
		},
	}
	switch {
	case porcupine.CheckOperations(model.ToModel(), history):
		return OK
	case stepsLeft < 0:
		return Unknown
	}
	return NotLinearizable
}

// maxUnknownPercent is the highest percentage of a test run's linearizability checks that may be inconclusive
// ([Unknown]).
const maxUnknownPercent = 1

// A Tally counts the verdicts of a test run. The zero value is ready, and it is safe for concurrent use.
type Tally struct {
	mu               sync.Mutex
	checked, unknown int
}

// Count adds the result of one linearizability check to the tally, and reports whether that result is a violation.
func (t *Tally) Count(verdict string) (violation bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checked++
	if verdict == Unknown {
		t.unknown++
	}
	return verdict != OK && verdict != Unknown
}

// Err returns an error if too many verdicts were [Unknown] for the run to count as a pass.
func (t *Tally) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if 100*t.unknown > maxUnknownPercent*t.checked {
		return fmt.Errorf("the verdict is unknown for %d of %d histories, which is more than %d%%",
			t.unknown, t.checked, maxUnknownPercent)
	}
	return nil
}

// String returns a summary for a test's log: how many linearizability checks ran, and how many were inconclusive.
func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return fmt.Sprintf("%d histories checked, %d unknown", t.checked, t.unknown)
}
