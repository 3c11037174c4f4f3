package memberhealth

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// Median returns the median of the voters' wall clocks in Unix milliseconds, and each member's offset from the median.
// One wrong clock out of three therefore has no effect. With an even number of clocks, Median picks the lower of the
// middle two.
//
// ok is false unless a majority of the voters has reported recently, so that an isolated leader does not rely on its
// own, possibly wrong, clock.
func (m *Members) Median(servers []raftnode.Member, now time.Time) (median uint64, offsets []logtime.Offset, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	voters := 0
	var clocks []uint64
	says := make(map[serverid.ID]uint64, len(servers))
	for _, s := range servers {
		if s.Voter {
			voters++
		}
		clock := m.reports[s.ID].clock
		if now.Sub(clock.At) > logtime.MaxReportAge {
			continue
		}
		says[s.ID] = clock.Extrapolate(now)
		if s.Voter {
			clocks = append(clocks, says[s.ID])
		}
	}
	maps.DeleteFunc(m.reports, func(id serverid.ID, _ report) bool {
		return !slices.ContainsFunc(servers, func(member raftnode.Member) bool { return member.ID == id })
	})
	if len(clocks) <= voters/2 {
		return 0, nil, false
	}
	slices.Sort(clocks)
	median = clocks[(len(clocks)-1)/2]
	for id, ms := range says {
		offsets = append(offsets, logtime.Offset{Node: id.Name(),
			Offset: time.Duration(int64(ms)-int64(median)) * time.Millisecond})
	}
	slices.SortFunc(offsets, func(a, b logtime.Offset) int { return cmp.Compare(a.Node, b.Node) })
	return median, offsets, true
}
