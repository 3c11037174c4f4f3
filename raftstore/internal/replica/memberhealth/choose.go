package memberhealth

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

const (
	// fullGracePeriod is how long a disk must be nearly full: those of other nodes may be in a moment.
	fullGracePeriod = 2 * time.Second
	// fullCooldown is how long a disk must not have been nearly full for its node to be handed leadership.
	fullCooldown = time.Minute
	// quicker is how many times as quick a follower's disk must be to be worth it.
	minSpeedup = 2
)

// Judge finds out whether this node, as the leader, may have something stored: it has room, and so have enough voters
// to go on with when the others' disks are full. Where no disk is, voters that are down don't matter.
func (m *Members) CheckWritable(self serverid.ID, members []raftnode.Member, now time.Time) (refuses string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	voters, able := 0, 0
	var low []string
	for _, member := range members {
		if !member.Voter {
			continue
		}
		voters++
		rep := m.reports[member.ID]
		if member.ID == self {
			rep = report{State: m.own, clock: logtime.Moment{At: now}}
		}
		switch {
		case now.Sub(rep.clock.At) > logtime.MaxReportAge:
		case rep.Low:
			low = append(low, member.ID.Name())
		default:
			able++
		}
	}
	switch {
	case m.own.Low:
		refuses = m.lowText()
	case len(low) > 0 && able <= voters/2:
		slices.Sort(low)
		refuses = fmt.Sprintf("the disks of too many voters are nearly full: %s", strings.Join(low, ", "))
	}
	m.refuses.set(refuses, now)
	return refuses
}

// Successor is a voter that should lead in this node's place, and why; empty if there is none.
func (m *Members) Successor(self serverid.ID, members []raftnode.Member, now time.Time) (to serverid.ID, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	full := m.own.Low && now.Sub(m.fullSince) >= fullGracePeriod
	switch {
	case full:
		why = m.lowText()
	case !m.degradedSince.IsZero() && now.Sub(m.degradedSince) >= degradedGracePeriod:
		why = m.slowText()
	default:
		return "", ""
	}
	best := m.own.Write/minSpeedup + 1 // a disk with room may be slower
	for _, member := range members {
		rep := m.reports[member.ID]
		if !member.Voter || member.ID == self || now.Sub(rep.clock.At) > logtime.MaxReportAge || now.Sub(rep.wasFull) < fullCooldown {
			continue
		}
		if rep.Write < best || full && to == "" {
			to, best = member.ID, rep.Write
		}
	}
	if to == "" {
		return "", ""
	}
	return to, why
}

// TooSlow tells whether a member should not lead because of its disk: writes to its log take longer than limit, and
// twice as long as this node's. If it led, Successor would soon name this node.
func (m *Members) TooSlow(id serverid.ID, limit time.Duration, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	rep := m.reports[id]
	return now.Sub(rep.clock.At) <= logtime.MaxReportAge && rep.Write > limit && rep.Write > minSpeedup*m.own.Write
}

// Silent is the voter that has not answered for longest, and for how long. One that was never heard of counts from when
// it was first looked for here.
func (m *Members) LongestSilent(self serverid.ID, members []raftnode.Member, now time.Time) (member raftnode.Member,
	silence time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, other := range members {
		if !other.Voter || other.ID == self {
			continue
		}
		if s := m.silence(other.ID, now); s > silence {
			member, silence = other, s
		}
	}
	return member, silence
}

// Silence is for how long a member has not answered. One that was never heard of counts as in Silent.
func (m *Members) Silence(id serverid.ID, now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.silence(id, now)
}

// silence is called with mu held.
func (m *Members) silence(id serverid.ID, now time.Time) time.Duration {
	rep := m.reports[id]
	if rep.silentSince.IsZero() {
		rep.silentSince = now
		m.reports[id] = rep
	}
	return now.Sub(rep.silentSince)
}
