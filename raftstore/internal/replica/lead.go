package replica

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A leadership has a node do what a leader does by itself. A new leader proposes an entry of its own term, and serves
// once that is applied. Then it sees to it that sessions expire, and those beyond the limit go, when nothing else
// happens. While another node leads, it watches the log's time, which it will have to go on with.
type leadership struct{ *Replica }

func (n leadership) run() {
	var due <-chan time.Time
	var since time.Time
	var behind stragglers
	leader := false
	takeOver := func() {
		if n.knowsTime(since) {
			n.takeOver()
		}
	}
	t := time.NewTicker(dropTick)
	defer t.Stop()
	for {
		select {
		case <-n.Context.Done():
			return
		case leader = <-n.Raft.Leads():
			n.Serving.Store(0)
			due = nil
			behind = stragglers{}
			if leader {
				since = time.Now()
				takeOver()
			}
			n.Raft.TellChanged()
		case <-n.clocks.agreed:
			if leader && !n.Leads() {
				takeOver()
			}
		case <-due:
			due = nil
			n.dropDue()
		case <-t.C:
			if !leader {
				stamp, _ := n.State.Clock()
				n.Clock.Follow(stamp)
				continue
			}
			n.Batcher.Leave(behind.see(n.progress()))
			if wait := n.dropDue(); wait < dropTick {
				due = time.After(wait)
			}
			if !n.Leads() {
				takeOver() // the first attempt failed
			}
		}
	}
}

// dropTick is how often a leader looks whether sessions are to be dropped, or will be before it looks again.
const dropTick = 50 * time.Millisecond

// stampEvery is how long the log's time may be without a stamp while it is ahead of the voters' clocks.
const stampEvery = time.Minute

func (n leadership) takeOver() {
	term := n.Raft.Term()
	n.Batcher.Propose(func(_ []entry.Result, err error) {
		if err == nil && n.Raft.Role() == raftnode.Leader && n.Raft.Term() == term {
			stamp, _ := n.State.Clock()
			n.Clock.Reach(stamp)
			n.serve(term)
			n.Raft.TellChanged()
		}
	})
}

// serve notes the term in which this node leads, unless it has led in a later one since that was found.
func (n leadership) serve(term uint64) {
	for {
		now := n.Serving.Load()
		if now >= term || n.Serving.CompareAndSwap(now, term) {
			return
		}
	}
}

// stamp is the next entry's.
func (n leadership) stamp() uint64 {
	last, _ := n.State.Clock()
	stamp := n.Clock.Next(last)
	if now := n.Clock.Read(); stamp > now && stamp-now > uint64(clockJump/time.Millisecond) && n.Leads() {
		n.logger.Warn("the voters' clocks have gone forward, and the log's time with them: sessions expire early by "+
			"as much, unless the machines were suspended", "by", time.Duration(stamp-now)*time.Millisecond)
	}
	return stamp
}

// dropDue proposes an entry if one is due. It returns when to look again.
func (n leadership) dropDue() time.Duration {
	due, wait := n.due()
	if due {
		n.Batcher.Propose(nil)
	}
	return wait
}

// due tells whether there are sessions that the next entry will drop, or the log's time is to go forward. Otherwise it
// gives the time until there is such a session, if that is less than dropTick.
func (n leadership) due() (due bool, wait time.Duration) {
	stamp, next := n.State.Clock()
	n.Clock.Reach(stamp)
	now := n.Clock.Read()
	behind := n.Clock.Behind()
	tooMany := n.settings.Sessions > 0 && uint64(n.State.Len()) > n.settings.Sessions ||
		n.settings.MaxBytes > 0 && n.State.Bytes() > uint64(n.settings.MaxBytes)
	switch {
	case n.ask.EpochEnds != nil && n.ask.EpochEnds(stamp, now): // so that all nodes forget its keys
		return true, dropTick
	case tooMany || next != 0 && next <= now || behind > logtime.Slack:
		return true, dropTick
	case behind < -logtime.Slack && now-stamp > uint64(stampEvery/time.Millisecond) && stamp < entry.LastStamp:
		return true, dropTick // what the clocks don't know is lost when all nodes start again
	case next != 0 && next-now < uint64(dropTick/time.Millisecond):
		return false, time.Duration(next-now) * time.Millisecond
	}
	return false, dropTick
}

// Leads tells whether this node leads and serves.
func (n *Replica) Leads() bool {
	term := n.Serving.Load()
	return term != 0 && n.Raft.Role() == raftnode.Leader && n.Raft.Term() == term
}

// HasJoined tells whether this node has become a voter of its cluster, by a configuration that it has applied: so it
// has what the leader had committed when this node asked to be taken in.
func (n *Replica) HasJoined() bool {
	if n.joined.Load() {
		return true
	}
	if applied, _ := n.State.Applied(); !n.Raft.Voter(n.ID) || applied < n.Log.Configured() {
		return false
	}
	n.joined.Store(true)
	return true
}

// A raisedLevel is what a leader writes before it has applied the first entry of that level. It is for one term: by the
// next, other members may be there.
type raisedLevel struct {
	term uint64
	to   int
}

func (r raisedLevel) pack() uint64 { return r.term<<8 | uint64(r.to) }

// Raise has the next log entry bring the cluster to a level.
func (n *Replica) Raise(to int) {
	n.raised.Store(raisedLevel{n.Raft.Term(), to}.pack())
	n.Batcher.Propose(nil)
}

// Level is the version of the log entries that this node writes as the leader.
func (n *Replica) Level() int {
	now := n.State.Level()
	if r := n.raised.Load(); r>>8 == n.Raft.Term() {
		now = max(now, int(r&0xff))
	}
	return now
}
