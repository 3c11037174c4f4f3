package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
)

// Followers that cannot catch up
//
// A large or growing lag proves nothing: the lag grows throughout a snapshot transfer, and while a follower is down. So
// the leader calls a follower outpaced only if the follower advances without getting closer:
//
//   - It has installed a snapshot, and needs another snapshot because the following entries are gone.
//   - It has lost ground, in entries and in bytes, in two consecutive spans. A span begins and ends with a sample in
//     which the follower has advanced, because one request can take long on a slow link. A stall spoils only one span.
//
// The follower stays outpaced until it has caught up, has gained ground in a span, or is down.

const (
	paceInterval     = 5 * time.Second // the time between two samples
	minSpanIntervals = 3
	// maxMissedProbes is how many consecutive probes a follower may miss before it counts as down.
	maxMissedProbes = 6
)

// A paceSample compares a follower's Raft log with the leader's log at one time.
type paceSample struct {
	followerLast            uint64
	leaderFirst, leaderLast uint64
	// byteLag is the size of the entries that the follower lacks, plus an unknown constant.
	byteLag int64
}

func (s paceSample) lag() uint64         { return max(s.leaderLast, s.followerLast) - s.followerLast }
func (s paceSample) needsSnapshot() bool { return s.followerLast+1 < s.leaderFirst }

// A followerPace tracks whether one follower is outpaced. The zero value is ready to use.
type followerPace struct {
	previous paceSample
	span     *paceSpan // span is nil until the follower advances.
	missed   int       // missed counts the consecutive probes to which the follower has not responded.
	outpaced bool
}

// A paceSpan is a period over which a follower's progress is measured.
type paceSpan struct {
	start       paceSample
	intervals   int
	followsLoss bool // followsLoss is set if the follower lost ground in the previous span.
}

// observe records a sample of a follower that has responded.
func (p *followerPace) observe(now paceSample) {
	before := p.previous
	p.previous, p.missed = now, 0
	if p.span != nil {
		p.span.intervals++
	}
	switch {
	case now.followerLast >= before.leaderLast:
		p.span, p.outpaced = nil, false
	case now.followerLast <= before.followerLast: // Wait until the follower advances.
	case before.needsSnapshot() && now.needsSnapshot():
		p.span, p.outpaced = nil, true
	case p.span == nil:
		p.span = &paceSpan{start: now}
	case p.span.intervals >= minSpanIntervals:
		hasLost := now.lag() > p.span.start.lag() && now.byteLag > p.span.start.byteLag
		p.outpaced = hasLost && (p.span.followsLoss || p.outpaced)
		p.span = &paceSpan{start: now, followsLoss: hasLost}
	}
}

// miss records that the follower has not responded.
func (p *followerPace) miss() {
	p.span = nil
	p.missed++
	if p.missed > maxMissedProbes {
		*p = followerPace{}
	}
}

// A PaceWatch is a [probe.Watcher] with which the leader finds the followers that cannot catch up with the clients'
// writes. Create it with [NewPaceWatch].
type PaceWatch struct {
	replica   *replica.Replica
	followers map[serverid.ID]followerPace
	warning   atomic.Pointer[string]
}

// NewPaceWatch returns a PaceWatch for the followers of r.
func NewPaceWatch(r *replica.Replica) *PaceWatch { return &PaceWatch{replica: r} }

// Interval implements [probe.Watcher]. It returns 0 unless this node is the leader and a follower lacks entries.
func (w *PaceWatch) Interval() time.Duration {
	if w.replica.Leads() && w.hasFollowerBehind() {
		return paceInterval
	}
	w.followers = nil
	w.warning.Store(nil)
	return 0
}

func (w *PaceWatch) hasFollowerBehind() bool {
	r := w.replica
	committed, acked := r.Raft.CommitIndex(), r.Raft.Acknowledged()
	return slices.ContainsFunc(r.Raft.Members(), func(m raftnode.Member) bool {
		return m.ID != r.ID && acked[m.ID].Index < committed
	})
}

// Observe implements [probe.Watcher].
func (w *PaceWatch) Observe(all probe.Results) {
	r := w.replica
	first, err := r.Log.FirstIndex()
	if err != nil {
		return
	}
	acked := r.Raft.Acknowledged()
	followers := make(map[serverid.ID]followerPace)
	var names []string
	for _, m := range all {
		pace := w.followers[m.ID]
		if m.Hello == nil {
			pace.miss()
		} else {
			pace.observe(paceSample{followerLast: m.Hello.LastIndex, leaderFirst: first, leaderLast: r.Raft.LastIndex(),
				byteLag: r.Log.Grown() - acked[m.ID].Bytes})
		}
		followers[m.ID] = pace
		if pace.outpaced {
			names = append(names, m.ID.Name())
		}
	}
	w.followers = followers
	warning := ""
	if names != nil {
		warning = fmt.Sprintf("clients write faster than %s can catch up; reduce the writes, or give %[1]s a faster "+
			"network or disk; if the leader's disk is short of space for its Raft log, enlarge it",
			strings.Join(names, " and "))
	}
	w.warning.Store(&warning)
}

// Warning names the followers that cannot catch up and the remedies, or returns "". It is safe for concurrent use.
func (w *PaceWatch) Warning() string {
	if warning := w.warning.Load(); warning != nil {
		return *warning
	}
	return ""
}
