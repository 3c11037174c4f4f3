package replica

import (
	"github.com/distcache/distcache/internal/base/mutant"
)

// This file measures the skew: how far the log time is ahead of the voters' wall clocks. Package state uses the skew to
// convert clients' deadlines; see its file skew.go.

// skewTolerance is by how many milliseconds the recorded skew may differ from the measured skew. Each change shifts the
// deadlines that clients read back, so the jitter of the measurement must not cause one.
const skewTolerance = 50

// newSkew returns the skew in milliseconds, and reports whether the next log entry must record it.
//
// The median seems too early after a slow response, or if one of only two clocks is slow. So the skew rises only as far
// as every member's clock confirms it.
func (r *Replica) newSkew() (skew uint64, needed bool) {
	if !r.Clock.HasMedian() || mutant.IgnoreSkew {
		return 0, false
	}
	recorded, overMedian := int64(r.State.ClockSkew()), max(0, -r.Clock.Behind().Milliseconds())
	switch {
	case overMedian < skewTolerance/2:
		return 0, recorded > 0
	case overMedian <= recorded+skewTolerance:
		return uint64(overMedian), overMedian < recorded-skewTolerance
	}
	overAll, offsets := overMedian, r.ClockOffsets()
	for _, o := range offsets {
		overAll = min(overAll, overMedian-o.Offset.Milliseconds())
	}
	return uint64(max(0, overAll)), len(offsets) > 0 && overAll > recorded+skewTolerance
}
