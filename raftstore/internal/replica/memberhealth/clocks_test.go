package memberhealth

import (
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// TestMedianClock checks that Median returns the median of the voters' clocks, but only if a majority of the voters has
// reported recently.
func TestMedianClock(t *testing.T) {
	const unknown, noon = 1 << 30, 1_700_000_000_000
	for _, c := range []struct {
		voters []int // each voter's clock, in seconds after noon
		// want is the expected median, in seconds after noon, or the constant unknown if there is no median.
		want int
	}{
		{nil, unknown},
		{[]int{7}, 7},
		{[]int{unknown}, unknown},
		{[]int{3, 5}, 3},
		{[]int{5, 3}, 3},
		{[]int{3, unknown}, unknown},
		{[]int{3600, 0, 1}, 1},
		{[]int{0, 1, -3600}, 0},
		{[]int{3600, unknown, 1}, 1},
		{[]int{1, unknown, -3600}, -3600},
		{[]int{3600, unknown, unknown}, unknown},
		{[]int{1, 2, 3600, 3600, 3}, 3},
		{[]int{-3600, 2, 3600, 3, unknown}, 2},
		{[]int{1, 2, 3, 4}, 2},
		{[]int{1, 2, unknown, unknown}, unknown},
	} {
		v := New()
		now := time.Now()
		servers := []raftnode.Member{{ID: "other"}}
		v.Record("other", logtime.Moment{MS: noon - 9_000, At: now}, State{})
		v.Record("gone", logtime.Moment{MS: noon + 9_000, At: now}, State{})
		for i, s := range c.voters {
			id := serverid.ID(fmt.Sprint("n", i+1))
			servers = append(servers, raftnode.Member{ID: id, Voter: true})
			if s != unknown {
				ms := noon + int64(s)*1000 - 2000
				v.Record(id, logtime.Moment{MS: uint64(ms), At: now.Add(-2 * time.Second)}, State{})
			}
		}
		got, offsets, ok := v.Median(servers, now)
		if ok != (c.want != unknown) || ok && got != uint64(noon+int64(c.want)*1000) {
			t.Errorf("voters %v agree on noon %+d, %v; want %+d", c.voters, int64(got)-noon, ok, c.want*1000)
		}
		for _, o := range offsets {
			var i int
			if o.Node == "other" {
				continue
			}
			if _, err := fmt.Sscanf(o.Node, "n%d", &i); err != nil ||
				o.Offset != time.Duration(c.voters[i-1]-c.want)*time.Second {
				t.Errorf("voters %v: %s is %v ahead", c.voters, o.Node, o.Offset)
			}
		}
		if _, _, ok := v.Median(servers, now.Add(logtime.MaxReportAge+1)); ok {
			t.Errorf("voters %v: got a median from stale reports", c.voters)
		}
		if _, kept := v.reports["gone"]; kept {
			t.Error("the report of a removed member was kept")
		}
	}
}
