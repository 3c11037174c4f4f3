package replica

import (
	"github.com/distcache/distcache/internal/base/mutant"
)

// This file measures the lead: how far the log time is ahead of the voters' wall clocks. Package state uses the lead to
// convert clients' deadlines; see its file lead.go.

// leadTolerance is by how many milliseconds the recorded lead may differ from the measured lead. Each change shifts the
// deadlines that clients read back, so the jitter of the measurement must not cause one.
const leadTolerance = 50

// newLead returns the lead in milliseconds, and reports whether the next log entry must record it.
//
// The median seems too early after a slow response, or if one of only two clocks is slow. So the lead rises only as far
// as every member's clock confirms it.
func (r *Replica) newLead() (lead uint64, needed bool) {
	if !r.Clock.HasMedian() || mutant.IgnoreLead {
		return 0, false
	}
	recorded, overMedian := int64(r.State.Lead()), max(0, -r.Clock.Behind().Milliseconds())
	switch {
	case overMedian < leadTolerance/2:
		return 0, recorded > 0
	case overMedian <= recorded+leadTolerance:
		return uint64(overMedian), overMedian < recorded-leadTolerance
	}
	overAll, offsets := overMedian, r.ClockOffsets()
	for _, o := range offsets {
		overAll = min(overAll, overMedian-o.Offset.Milliseconds())
	}
	return uint64(max(0, overAll)), len(offsets) > 0 && overAll > recorded+leadTolerance
}
