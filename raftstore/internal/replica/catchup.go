package replica

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// How a member catches up while much is written
//
// A node that was away, or has joined, gets what it lacks about as quickly as new entries are written: both take the
// same networks and disks. So it could stay behind for as long as clients write all they can. Therefore the leader
// writes only a third of the bytes that a member gets which is behind: the batcher pauses between entries, as far as no
// operation has to wait for long. With half of the bytes clients would lose as many writes, over a longer time. A
// member that falls back all the same is too slow to keep up, and nobody waits for it.

const (
	// A member is behind when it lacks what the leader's log had laggingAfter ago, until it has what was there
	// caughtUpAfter ago. A follower that keeps up has an entry within a few writes to its disk. One that lacks a
	// second of the log is ready when it is asked: a check waits for two.
	laggingAfter  = 2 * time.Second
	caughtUpAfter = time.Second
	// progressCheckInterval is the time in which a member must have come closer.
	progressCheckInterval = 10 * time.Second
	// writeRateDivisor of the bytes that a member gets is what may be written meanwhile.
	writeRateDivisor = 3
)

// stragglers are what a leader knows of the members that are behind. The zero value is ready for use.
type catchUpThrottle struct {
	samples []replicationSample // of the last laggingAfter, the oldest first
	lagging map[serverid.ID]*laggingMember
}

// A progress is how far the logs had come at a time.
type replicationSample struct {
	when      time.Time
	lastIndex uint64                         // the end of the leader's log
	acked     map[serverid.ID]raftnode.Acked // what the other members had acknowledged
}

// A straggler is a member that is behind.
type laggingMember struct {
	since      time.Time
	checkedAt  time.Time // when it was looked at whether it gains
	lag        uint64    // entries, at that time
	notGaining bool      // it did not
}

// progress is how far the members' logs have come, as far as this leader knows.
func (l leaderLoop) sampleReplication() replicationSample {
	return replicationSample{time.Now(), l.Raft.LastIndex(), l.Raft.Acknowledged()}
}

// see takes note of how far the logs are. It returns how many bytes a second may be written so that all members catch
// up, 0 for any number.
func (t *catchUpThrottle) observe(now replicationSample) (rateLimit int64) {
	t.samples = append(t.samples, now)
	for len(t.samples) > 1 && now.when.Sub(t.samples[1].when) >= laggingAfter {
		t.samples = t.samples[1:]
	}
	before := t.samples[0]
	took := now.when.Sub(before.when)
	if took < laggingAfter {
		return 0
	}
	lately := before.lastIndex
	for _, p := range t.samples {
		if now.when.Sub(p.when) >= caughtUpAfter {
			lately = p.lastIndex
		}
	}
	for id, has := range now.acked {
		had, known := before.acked[id]
		got := has.Bytes - had.Bytes
		if !known || got == 0 || has.Index >= lately || t.lagging[id] == nil && has.Index >= before.lastIndex {
			delete(t.lagging, id)
			continue
		}
		if t.shouldThrottleFor(id, now.when, now.lastIndex-has.Index) {
			if part := max(1, int64(float64(got)/took.Seconds()/writeRateDivisor)); rateLimit == 0 || part < rateLimit {
				rateLimit = part
			}
		}
	}
	return rateLimit
}

// gains tells whether a member that lacks so many entries may catch up. It is true when the member's pace is known.
func (t *catchUpThrottle) shouldThrottleFor(id serverid.ID, now time.Time, lacks uint64) bool {
	m := t.lagging[id]
	if m == nil {
		if t.lagging == nil {
			t.lagging = make(map[serverid.ID]*laggingMember)
		}
		m = &laggingMember{since: now, checkedAt: now, lag: lacks}
		t.lagging[id] = m
	}
	if now.Sub(m.checkedAt) >= progressCheckInterval {
		m.checkedAt, m.lag, m.notGaining = now, lacks, lacks >= m.lag
	}
	return !m.notGaining && now.Sub(m.since) >= laggingAfter
}
