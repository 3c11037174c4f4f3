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
	// fullGracePeriod is how long the leader's disk must be nearly full before it transfers leadership. The other
	// nodes' disks may be about to fill up too.
	fullGracePeriod = 2 * time.Second
	// fullCooldown is how long a node is ineligible as the next leader after it last reported a nearly full disk.
	fullCooldown = time.Minute
	// minSpeedup is how many times faster a follower's disk must be to justify a leadership transfer.
	minSpeedup = 2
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

// Successor returns the voter that should take over leadership because the leader's disk is nearly full or slow, and
// the reason. self is the leader's server ID. Successor returns empty values if no transfer is needed, or if no voter
// has a better disk.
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
	// best is the disk write latency that a voter must beat to become the next leader. If the leader's disk is nearly
	// full, the loop also accepts a slower voter.
	best := m.own.Write/minSpeedup + 1
	for _, member := range members {
		rep := m.reports[member.ID]
		if !member.Voter || member.ID == self || now.Sub(rep.clock.At) > logtime.MaxReportAge ||
			now.Sub(rep.wasFull) < fullCooldown {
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

// TooSlow reports whether the member id has a disk that is too slow for a leader. That is the case if its Raft log
// writes take longer than limit, and also more than twice as long as this node's writes. As the leader, such a member
// would soon transfer leadership back.
func (m *Members) TooSlow(id serverid.ID, limit time.Duration, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	rep := m.reports[id]
	return now.Sub(rep.clock.At) <= logtime.MaxReportAge && rep.Write > limit && rep.Write > minSpeedup*m.own.Write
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
