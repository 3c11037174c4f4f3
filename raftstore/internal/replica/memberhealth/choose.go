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
	// fullPatience is how long a disk must be nearly full: those of other nodes may be in a moment.
	fullPatience = 2 * time.Second
	// fullAgo is how long a disk must not have been nearly full for its node to be handed leadership.
	fullAgo = time.Minute
	// quicker is how many times as quick a follower's disk must be to be worth it.
	quicker = 2
)

// Judge finds out whether this node, as the leader, may have something stored: it has room, and so have enough voters
// to go on with when the others' disks are full. Where no disk is, voters that are down don't matter.
func (d *Members) Judge(self serverid.ID, members []raftnode.Member, now time.Time) (refuses string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	voters, able := 0, 0
	var low []string
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		w := d.reports[m.ID]
		if m.ID == self {
			w = report{State: d.own, clock: logtime.Moment{At: now}}
		}
		switch {
		case now.Sub(w.clock.At) > logtime.AgreedFor:
		case w.Low:
			low = append(low, m.ID.Name())
		default:
			able++
		}
	}
	switch {
	case d.own.Low:
		refuses = d.lowText()
	case len(low) > 0 && able <= voters/2:
		slices.Sort(low)
		refuses = fmt.Sprintf("the disks of too many voters are nearly full: %s", strings.Join(low, ", "))
	}
	d.refuses.note(refuses, now)
	return refuses
}

// Successor is a voter that should lead in this node's place, and why; empty if there is none.
func (d *Members) Successor(self serverid.ID, members []raftnode.Member, now time.Time) (to serverid.ID, why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	full := d.own.Low && now.Sub(d.full) >= fullPatience
	switch {
	case full:
		why = d.lowText()
	case !d.lags.IsZero() && now.Sub(d.lags) >= lagPatience:
		why = d.slowText()
	default:
		return "", ""
	}
	best := d.own.Write/quicker + 1 // a disk with room may be slower
	for _, m := range members {
		w := d.reports[m.ID]
		if !m.Voter || m.ID == self || now.Sub(w.clock.At) > logtime.AgreedFor || now.Sub(w.wasFull) < fullAgo {
			continue
		}
		if w.Write < best || full && to == "" {
			to, best = m.ID, w.Write
		}
	}
	if to == "" {
		return "", ""
	}
	return to, why
}

// TooSlow tells whether a member should not lead because of its disk: writes to its log take longer than limit, and
// twice as long as this node's. If it led, Successor would soon name this node.
func (d *Members) TooSlow(id serverid.ID, limit time.Duration, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.reports[id]
	return now.Sub(w.clock.At) <= logtime.AgreedFor && w.Write > limit && w.Write > quicker*d.own.Write
}

// Silent is the voter that has not answered for longest, and for how long. One that was never heard of counts from when
// it was first looked for here.
func (d *Members) Silent(self serverid.ID, members []raftnode.Member, now time.Time) (m raftnode.Member,
	silence time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, other := range members {
		if !other.Voter || other.ID == self {
			continue
		}
		if s := d.silence(other.ID, now); s > silence {
			m, silence = other, s
		}
	}
	return m, silence
}

// Silence is for how long a member has not answered. One that was never heard of counts as in Silent.
func (d *Members) Silence(id serverid.ID, now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.silence(id, now)
}

// silence is called with mu held.
func (d *Members) silence(id serverid.ID, now time.Time) time.Duration {
	w := d.reports[id]
	if w.silent.IsZero() {
		w.silent = now
		d.reports[id] = w
	}
	return now.Sub(w.silent)
}
