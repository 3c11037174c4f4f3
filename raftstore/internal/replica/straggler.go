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
	// A member is behind when it lacks what the leader's log had stragglesAfter ago, until it has what was there
	// caughtUpAfter ago. A follower that keeps up has an entry within a few writes to its disk. One that lacks a
	// second of the log is ready when it is asked: a check waits for two.
	stragglesAfter = 2 * time.Second
	caughtUpAfter  = time.Second
	// gainsWithin is the time in which a member must have come closer.
	gainsWithin = 10 * time.Second
	// newPart of the bytes that a member gets is what may be written meanwhile.
	newPart = 3
)

// stragglers are what a leader knows of the members that are behind. The zero value is ready for use.
type stragglers struct {
	seen   []progress // of the last stragglesAfter, the oldest first
	behind map[serverid.ID]*straggler
}

// A progress is how far the logs had come at a time.
type progress struct {
	when time.Time
	last uint64                         // the end of the leader's log
	has  map[serverid.ID]raftnode.Acked // what the other members had acknowledged
}

// A straggler is a member that is behind.
type straggler struct {
	since    time.Time
	when     time.Time // when it was looked at whether it gains
	lacked   uint64    // entries, at that time
	hopeless bool      // it did not
}

// progress is how far the members' logs have come, as far as this leader knows.
func (n leadership) progress() progress {
	return progress{time.Now(), n.Raft.LastIndex(), n.Raft.Acknowledged()}
}

// see takes note of how far the logs are. It returns how many bytes a second may be written so that all members catch
// up, 0 for any number.
func (s *stragglers) see(now progress) (pace int64) {
	s.seen = append(s.seen, now)
	for len(s.seen) > 1 && now.when.Sub(s.seen[1].when) >= stragglesAfter {
		s.seen = s.seen[1:]
	}
	before := s.seen[0]
	took := now.when.Sub(before.when)
	if took < stragglesAfter {
		return 0
	}
	lately := before.last
	for _, p := range s.seen {
		if now.when.Sub(p.when) >= caughtUpAfter {
			lately = p.last
		}
	}
	for id, has := range now.has {
		had, known := before.has[id]
		got := has.Bytes - had.Bytes
		if !known || got == 0 || has.Index >= lately || s.behind[id] == nil && has.Index >= before.last {
			delete(s.behind, id)
			continue
		}
		if s.gains(id, now.when, now.last-has.Index) {
			if part := max(1, int64(float64(got)/took.Seconds()/newPart)); pace == 0 || part < pace {
				pace = part
			}
		}
	}
	return pace
}

// gains tells whether a member that lacks so many entries may catch up. It is true when the member's pace is known.
func (s *stragglers) gains(id serverid.ID, now time.Time, lacks uint64) bool {
	m := s.behind[id]
	if m == nil {
		if s.behind == nil {
			s.behind = make(map[serverid.ID]*straggler)
		}
		m = &straggler{since: now, when: now, lacked: lacks}
		s.behind[id] = m
	}
	if now.Sub(m.when) >= gainsWithin {
		m.when, m.lacked, m.hopeless = now, lacks, lacks >= m.lacked
	}
	return !m.hopeless && now.Sub(m.since) >= stragglesAfter
}
