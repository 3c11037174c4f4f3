package replica

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
)

const (
	// clockTick is how often a node asks the others what time it is, and how long their answers may take. An answer may
	// be behind by that.
	clockTick = time.Second
	// clockJump is how far the log's time goes forward before that is worth a warning.
	clockJump = time.Minute
	// clockTimeout is how long a new leader waits for the voters' clocks before it goes on without them.
	clockTimeout = 2 * clockTick
)

// clockSignals are what a clockWatch and a new leader tell each other.
type clockSignals struct {
	pollNow chan struct{} // the members, see clockWatch
	agreed  chan struct{} // the voters' clocks have
	skewed  []string      // whose clock is, that was logged; clockWatch's own
}

func newClockSignals() *clockSignals {
	return &clockSignals{pollNow: make(chan struct{}, 1), agreed: make(chan struct{}, 1)}
}

// A clockWatch asks the members what time it is, and tells the node.
type clockWatch struct{ *Replica }

// run asks again and again, and at once when clockSignals.ask was called.
func (w clockWatch) run() {
	t := time.NewTicker(w.settings.Timing.Clock)
	defer t.Stop()
	for {
		w.pollMembers()
		select {
		case <-w.Context.Done():
			return
		case <-t.C:
			w.warnAboutSkew()
		case <-w.clocks.pollNow:
		}
	}
}

// ask has the members asked now.
func (c *clockSignals) requestPoll() {
	select {
	case c.pollNow <- struct{}{}:
	default:
	}
}

// askAll asks every member, and does not wait for the answers.
func (w clockWatch) pollMembers() {
	self := w.ID
	wall := logtime.Moment{MS: logtime.Wall(w.settings.WallClock()), At: time.Now()}
	w.Health.Record(self, wall, w.Health.State())
	w.updateMedian()
	for _, s := range w.Raft.Members() {
		if s.ID == self {
			continue
		}
		w.wg.Go(func() {
			ctx, cancel := context.WithTimeout(w.Context, w.settings.Timing.Clock)
			defer cancel()
			if a, err := w.peers.Clock(ctx, w.Raft.Peer(s)); err == nil {
				w.onResponse(s, a)
			}
		})
	}
}

func (w clockWatch) onResponse(s raftnode.Member, a ClockResponse) {
	w.Health.Record(s.ID, a.wall, a.disk)
	w.updateMedian()
	if leader := w.Raft.LeaderID(); leader == s.ID {
		stamp, _ := w.State.Clock()
		w.Clock.FollowReported(a.log.Extrapolate(time.Now()), stamp)
	}
}

// agree has the log clock know what the voters' clocks agree on, and wakes a new leader that waits for that.
func (w clockWatch) updateMedian() {
	now := time.Now()
	ms, _, ok := w.Health.Median(w.Raft.Members(), now)
	if !ok {
		return
	}
	w.Clock.SetMedian(ms, now)
	select {
	case w.clocks.agreed <- struct{}{}:
	default:
	}
}

// knowsTime tells whether a leader, since then, may give stamps. It asks the voters' clocks first. If they don't answer
// it goes on from the last stamp; but sessions that are added before the first stamp of all would expire at the second.
func (l leaderLoop) knowsTime(since time.Time) bool {
	if l.Clock.HasMedian() {
		return true
	}
	l.clocks.requestPoll()
	stamp, _ := l.State.Clock()
	return stamp > 0 && time.Since(since) > l.settings.Timing.ClockTimeout
}

// ClockOffsets are the clocks of the members, by name; nil while too few of the voters' are known.
func (r *Replica) ClockOffsets() []logtime.Offset {
	_, offsets, _ := r.Health.Median(r.Raft.Members(), time.Now())
	return offsets
}

// warn logs which clocks are wrong, on the leader, when those are others than before.
func (w clockWatch) warnAboutSkew() {
	if !w.Leads() {
		return
	}
	var names []string
	offsets := w.ClockOffsets()
	for _, o := range offsets {
		if o.Offset.Abs() > logtime.MaxSkew {
			names = append(names, o.Node)
		}
	}
	if slices.Equal(names, w.clocks.skewed) {
		return
	}
	w.clocks.skewed = names
	if len(names) > 0 {
		w.logger.Warn("clocks of nodes differ from the median of the voters', which the log's time follows", "clocks",
			logtime.DescribeSkew(offsets))
	} else {
		w.logger.Info("the clocks of all nodes agree again")
	}
}

// A ClockResponse is what a node says when it is asked for the time: u64 its wall clock and u64 the log's time as it goes
// on with it, both in ms since 1970; and, if it is asked for that as well, how its disk is: u8 1 if it is nearly full,
// else 0, and u32 the ms that a write to the log takes. A [memberhealth.DrainSpace] may follow.
type ClockResponse struct {
	wall, log logtime.Moment
	disk      memberhealth.State
}

// ClockRequest is the payload of this release's request. It says which response the sender can parse: an empty payload
// asks for the two times, 1 also for the state of the disk, and 2 also for the drain room. Releases that do not know
// the drain room treat 2 as 1.
var ClockRequest = []byte{2}

// AppendClocks appends this node's response to question.
func (r *Replica) AppendClocks(dst, request []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, logtime.Wall(r.settings.WallClock()))
	dst = binary.BigEndian.AppendUint64(dst, r.Clock.Read())
	if len(request) == 0 {
		return dst
	}
	disk := r.Health.State()
	if dst = disk.Append(dst); request[0] < ClockRequest[0] {
		return dst
	}
	return disk.Drain.Append(dst)
}

// ParseClocks reads what a node said at a time.
func ParseClocks(b []byte, at time.Time) (a ClockResponse, ok bool) {
	switch len(b) {
	case 16:
	case 16 + memberhealth.StateSize:
		a.disk = memberhealth.ParseState(b[16:])
	case 16 + memberhealth.StateSize + memberhealth.DrainSpaceSize:
		a.disk = memberhealth.ParseState(b[16:])
		a.disk.Drain = memberhealth.ParseDrainSpace(b[16+memberhealth.StateSize:])
	default:
		return a, false
	}
	a.wall = logtime.Moment{MS: binary.BigEndian.Uint64(b), At: at}
	a.log = logtime.Moment{MS: binary.BigEndian.Uint64(b[8:]), At: at}
	return a, max(a.wall.MS, a.log.MS) <= entry.LastStamp
}
