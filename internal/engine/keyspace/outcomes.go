package keyspace

import (
	"sync/atomic"

	"github.com/distcache/distcache/wire"
)

// Outcomes lists the statuses under which the statistics count finished commands. Two of them are catch-alls:
// wire.DataRange counts all commands whose value was rejected, and wire.OtherVersion counts all conditional commands
// whose condition was false.
var Outcomes = [...]wire.Status{
	wire.OK, wire.NotOK, wire.MatchingSession, wire.OtherVersion, wire.DataRange, wire.Disconnected,
}

// OutcomeCounts holds, for each status in [Outcomes], the number of commands that finished with that status.
type OutcomeCounts [len(Outcomes)]uint64

// Of returns the number of commands that finished with status.
func (a *OutcomeCounts) Of(status wire.Status) uint64 { return a[indexOf(status)] }

// An OutcomeCounter counts commands by their final status. It is safe for concurrent use.
type OutcomeCounter [len(Outcomes)]atomic.Uint64

// Add counts one command that finished with status.
func (c *OutcomeCounter) Add(status wire.Status) { c[indexOf(status)].Add(1) }

// Load returns a snapshot of the counts.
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
