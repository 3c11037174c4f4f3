package memberhealth

import (
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// CheckWritable decides whether the leader may accept writes that add data. self is the leader's server ID.
// CheckWritable returns the reason to refuse the writes, or "" to accept them.
//
// The leader itself must have free disk space. If any voter's disk is nearly full, a quorum of reachable voters must
// also have free space.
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
		switch rep := m.reportOf(member.ID, self, now); {
		case !rep.isRecent(now):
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
		refuses = diskfault.VotersDisksFull + ": " + strings.Join(low, ", ")
	}
	m.refuses.set(refuses, now)
	return refuses
}

// Tight reports whether the store must stop growing. That is the case if some voter's disk has no room for a larger
// store, and the reachable voters that do have room are not a quorum. self is this node's server ID.
func (m *Members) Tight(self serverid.ID, members []raftnode.Member, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	anyTight := false
	var withRoom []serverid.ID
	for _, member := range members {
		switch rep := m.reportOf(member.ID, self, now); {
		case !member.Voter || !rep.isRecent(now):
		case rep.Tight:
			anyTight = true
		default:
			withRoom = append(withRoom, member.ID)
		}
	}
	return anyTight && !raftnode.Majority(members, withRoom...)
}

// HasHalfReserve reports whether this node, self, and a quorum of reachable voters have at least half of their disk
// reserves left.
func (m *Members) HasHalfReserve(self serverid.ID, members []raftnode.Member, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var withRoom []serverid.ID
	for _, member := range members {
		if rep := m.reportOf(member.ID, self, now); rep.isRecent(now) && (!rep.Low || rep.HasHalfReserve) {
			withRoom = append(withRoom, member.ID)
		}
	}
	return slices.Contains(withRoom, self) && raftnode.Majority(members, withRoom...)
}

// reportOf returns the latest report of the member id, which may be this node, self. The caller must hold m.mu.
func (m *Members) reportOf(id, self serverid.ID, now time.Time) report {
	if id == self {
		return report{State: m.own, clock: logtime.Moment{At: now}}
	}
	return m.reports[id]
}

// LongestSilent returns the voter that has gone longest without responding, and for how long. It ignores self. If a
// member has never responded, its time counts from the first call that asked about it.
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

// Silence returns how long member id has not responded. For a member that has never responded, the time counts from the
// first call that asked about the member.
func (m *Members) Silence(id serverid.ID, now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.silence(id, now)
}

// silence implements Silence. The caller must hold m.mu.
func (m *Members) silence(id serverid.ID, now time.Time) time.Duration {
	rep := m.reports[id]
	if rep.silentSince.IsZero() {
		rep.silentSince = now
		m.reports[id] = rep
	}
	return now.Sub(rep.silentSince)
}
