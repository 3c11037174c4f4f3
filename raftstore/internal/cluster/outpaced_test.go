package cluster

import (
	"slices"
	"testing"
)

func TestFollowerPace(t *testing.T) {
	// The leader appends 100 entries per interval. A step is how many entries the follower gets in an interval.
	const written, down = 100, -1
	steps := func(count, entries int) []int { return slices.Repeat([]int{entries}, count) }
	for name, c := range map[string]struct {
		lag, kept    uint64 // the follower's first lag, and the length of the leader's log
		entryBytes   int64  // the size of the follower's entries, where new entries have one byte
		steps        [][]int
		ever, atLast bool
	}{
		"healthy":           {5, 5000, 1, [][]int{steps(20, 99)}, false, false},
		"long join":         {9000, 5000, 1, [][]int{steps(40, 0), {9000}, steps(20, 150)}, false, false},
		"restart":           {5, 200, 1, [][]int{{100}, steps(5, down), {5, 0, 750}}, false, false},
		"outage in a join":  {9000, 500, 1, [][]int{{0}, steps(20, down), {9000, 0, 2300}}, false, false},
		"stall in catch-up": {900, 5000, 1, [][]int{steps(4, 110), {0}, steps(9, 110)}, false, false},
		"large old entries": {900, 5000, 9, [][]int{steps(20, 50)}, false, false},
		"slow link":         {900, 5000, 1, [][]int{steps(8, 50)}, true, true},
		"long requests":     {900, 5000, 1, [][]int{slices.Repeat([]int{0, 0, 90}, 3)}, true, true},
		"link repaired":     {900, 5000, 1, [][]int{steps(8, 50), steps(6, 150)}, true, false},
		"slow, then down":   {900, 5000, 1, [][]int{steps(8, 50), steps(7, down)}, true, false},
		"second copy":       {9000, 500, 1, [][]int{steps(9, 0), {9000}, steps(9, 0)}, true, true},
		"fast second copy":  {9000, 500, 1, [][]int{steps(9, 0), {9000, 1100}}, true, false},
	} {
		var pace followerPace
		now := paceSample{leaderLast: 9000, followerLast: 9000 - c.lag}
		ever := false
		for _, step := range slices.Concat(c.steps...) {
			now.leaderLast += written
			now.leaderFirst = now.leaderLast - c.kept
			now.byteLag += written
			if step == down {
				pace.miss()
				continue
			}
			now.followerLast += uint64(step)
			now.byteLag -= int64(step) * c.entryBytes
			pace.observe(now)
			ever = ever || pace.outpaced
		}
		if ever != c.ever || pace.outpaced != c.atLast {
			t.Errorf("%s: outpaced at some time: %v; at last: %v", name, ever, pace.outpaced)
		}
	}
}
