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
type leaderLoop struct{ *Replica }

func (l leaderLoop) run() {
	var due <-chan time.Time
	var since time.Time
	var behind catchUpThrottle
	leader := false
	takeOver := func() {
		if l.knowsTime(since) {
			l.takeOver()
		}
	}
	t := time.NewTicker(expiryTick)
	defer t.Stop()
	for {
		select {
		case <-l.Context.Done():
			return
		case leader = <-l.Raft.Leads():
			l.Serving.Store(0)
			due = nil
			behind = catchUpThrottle{}
			if leader {
				since = time.Now()
				takeOver()
			}
			l.Raft.NotifyLeaderChanged()
		case <-l.clocks.agreed:
			if leader && !l.Leads() {
				takeOver()
			}
		case <-due:
			due = nil
			l.proposeIfDue()
		case <-t.C:
			if !leader {
				stamp, _ := l.State.Clock()
				l.Clock.Follow(stamp)
				continue
			}
			l.Batcher.SetRateLimit(behind.observe(l.sampleReplication()))
			if wait := l.proposeIfDue(); wait < expiryTick {
				due = time.After(wait)
			}
			if !l.Leads() {
				takeOver() // the first attempt failed
			}
		}
	}
}

// expiryTick is how often a leader looks whether sessions are to be dropped, or will be before it looks again.
const expiryTick = 50 * time.Millisecond

// maxTimestampInterval is how long the log's time may be without a stamp while it is ahead of the voters' clocks.
const maxTimestampInterval = time.Minute

func (l leaderLoop) takeOver() {
	term := l.Raft.Term()
	l.Batcher.Propose(func(_ []entry.Result, err error) {
		if err == nil && l.Raft.Role() == raftnode.Leader && l.Raft.Term() == term {
			stamp, _ := l.State.Clock()
			l.Clock.Advance(stamp)
			l.markServing(term)
			l.Raft.NotifyLeaderChanged()
		}
	})
}

// serve notes the term in which this node leads, unless it has led in a later one since that was found.
func (l leaderLoop) markServing(term uint64) {
	for {
		now := l.Serving.Load()
		if now >= term || l.Serving.CompareAndSwap(now, term) {
			return
		}
	}
}

// stamp is the next entry's.
func (l leaderLoop) nextTimestamp() uint64 {
	last, _ := l.State.Clock()
	stamp := l.Clock.Next(last)
	if now := l.Clock.Read(); stamp > now && stamp-now > uint64(clockJump/time.Millisecond) && l.Leads() {
		l.logger.Warn("the voters' clocks have gone forward, and the log's time with them: sessions expire early by "+
			"as much, unless the machines were suspended", "by", time.Duration(stamp-now)*time.Millisecond)
	}
	return stamp
}

// proposeIfDue proposes an entry if one is due. It returns when to look again.
func (l leaderLoop) proposeIfDue() time.Duration {
	due, wait := l.due()
	if due {
		l.Batcher.Propose(nil)
	}
	return wait
}

// due tells whether there are sessions that the next entry will drop, or the log's time is to go forward. Otherwise it
// gives the time until there is such a session, if that is less than expiryTick.
func (l leaderLoop) due() (due bool, wait time.Duration) {
	stamp, next := l.State.Clock()
	l.Clock.Advance(stamp)
	now := l.Clock.Read()
	behind := l.Clock.Behind()
	tooMany := l.settings.Sessions > 0 && uint64(l.State.Len()) > l.settings.Sessions ||
		l.settings.MaxBytes > 0 && l.State.Bytes() > uint64(l.settings.MaxBytes)
	switch {
	case l.peers.EpochEnds != nil && l.peers.EpochEnds(stamp, now): // so that all nodes forget its keys
		return true, expiryTick
	case tooMany || next != 0 && next <= now || behind > logtime.MaxSkew:
		return true, expiryTick
	case behind < -logtime.MaxSkew && now-stamp > uint64(maxTimestampInterval/time.Millisecond) && stamp < entry.LastStamp:
		return true, expiryTick // what the clocks don't know is lost when all nodes start again
	case next != 0 && next-now < uint64(expiryTick/time.Millisecond):
		return false, time.Duration(next-now) * time.Millisecond
	}
	return false, expiryTick
}

// Leads tells whether this node leads and serves.
func (r *Replica) Leads() bool {
	term := r.Serving.Load()
	return term != 0 && r.Raft.Role() == raftnode.Leader && r.Raft.Term() == term
}

// HasJoined tells whether this node has become a voter of its cluster, by a configuration that it has applied: so it
// has what the leader had committed when this node asked to be taken in.
func (r *Replica) HasJoined() bool {
	if r.joined.Load() {
		return true
	}
	if applied, _ := r.State.Applied(); !r.Raft.Voter(r.ID) || applied < r.Log.Configured() {
		return false
	}
	r.joined.Store(true)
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
func (r *Replica) Raise(to int) {
	r.raised.Store(raisedLevel{r.Raft.Term(), to}.pack())
	r.Batcher.Propose(nil)
}

// Level is the version of the log entries that this node writes as the leader.
func (r *Replica) Level() int {
	now := r.State.Level()
	if raised := r.raised.Load(); raised>>8 == r.Raft.Term() {
		now = max(now, int(raised&0xff))
	}
	return now
}
