package keyspace

import (
	"sync/atomic"

	"github.com/distcache/distcache/wire"
)

// Outcomes are what can come of a command. DataRange is any refusal of its value, and OtherVersion a condition that did
// not hold.
var Outcomes = [...]wire.Status{
	wire.OK, wire.NotOK, wire.MatchingSession, wire.OtherVersion, wire.DataRange, wire.Disconnected,
}

// Answers count how often a command ended with each of the [Outcomes].
type OutcomeCounts [len(Outcomes)]uint64

// Of is how often there was an outcome.
func (a *OutcomeCounts) Of(status wire.Status) uint64 { return a[indexOf(status)] }

// An OutcomeCounter counts Answers.
type OutcomeCounter [len(Outcomes)]atomic.Uint64

// Add takes note of an outcome.
func (c *OutcomeCounter) Add(status wire.Status) { c[indexOf(status)].Add(1) }

// Load reads the counts.
func (c *OutcomeCounter) Load() (a OutcomeCounts) {
	for i := range c {
		a[i] = c[i].Load()
	}
	return a
}

func indexOf(status wire.Status) int {
	for i, s := range Outcomes {
		if s == status {
			return i
		}
	}
	return len(Outcomes) - 1
}
