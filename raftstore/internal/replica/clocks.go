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
	// clockPatience is how long a new leader waits for the voters' clocks before it goes on without them.
	clockPatience = 2 * clockTick
)

// voterClocks are what a clockWatch and a new leader tell each other.
type voterClocks struct {
	askNow chan struct{} // the members, see clockWatch
	agreed chan struct{} // the voters' clocks have
	wrong  []string      // whose clock is, that was logged; clockWatch's own
}

func newVoterClocks() *voterClocks {
	return &voterClocks{askNow: make(chan struct{}, 1), agreed: make(chan struct{}, 1)}
}

// A clockWatch asks the members what time it is, and tells the node.
type clockWatch struct{ *Replica }

// run asks again and again, and at once when voterClocks.ask was called.
func (n clockWatch) run() {
	t := time.NewTicker(n.settings.Timing.Clock)
	defer t.Stop()
	for {
		n.askAll()
		select {
		case <-n.Context.Done():
			return
		case <-t.C:
			n.warn()
		case <-n.clocks.askNow:
		}
	}
}

// ask has the members asked now.
func (v *voterClocks) ask() {
	select {
	case v.askNow <- struct{}{}:
	default:
	}
}

// askAll asks every member, and does not wait for the answers.
func (n clockWatch) askAll() {
	self := n.ID
	wall := logtime.Moment{MS: logtime.Wall(n.settings.WallClock()), At: time.Now()}
	n.Health.Heard(self, wall, n.Health.State())
	n.agree()
	for _, s := range n.Raft.Members() {
		if s.ID == self {
			continue
		}
		n.wg.Go(func() {
			ctx, cancel := context.WithTimeout(n.Context, n.settings.Timing.Clock)
			defer cancel()
			if a, err := n.ask.Clock(ctx, n.Raft.Peer(s)); err == nil {
				n.heard(s, a)
			}
		})
	}
}

func (n clockWatch) heard(s raftnode.Member, a ClockAnswer) {
	n.Health.Heard(s.ID, a.wall, a.disk)
	n.agree()
	if leader := n.Raft.LeaderID(); leader == s.ID {
		stamp, _ := n.State.Clock()
		n.Clock.Told(a.log.On(time.Now()), stamp)
	}
}

// agree has the log clock know what the voters' clocks agree on, and wakes a new leader that waits for that.
func (n clockWatch) agree() {
	now := time.Now()
	ms, _, ok := n.Health.Median(n.Raft.Members(), now)
	if !ok {
		return
	}
	n.Clock.Agree(ms, now)
	select {
	case n.clocks.agreed <- struct{}{}:
	default:
	}
}

// knowsTime tells whether a leader, since then, may give stamps. It asks the voters' clocks first. If they don't answer
// it goes on from the last stamp; but sessions that are added before the first stamp of all would expire at the second.
func (n leadership) knowsTime(since time.Time) bool {
	if n.Clock.Agrees() {
		return true
	}
	n.clocks.ask()
	stamp, _ := n.State.Clock()
	return stamp > 0 && time.Since(since) > n.settings.Timing.ClockPatience
}

// ClockOffsets are the clocks of the members, by name; nil while too few of the voters' are known.
func (n *Replica) ClockOffsets() []logtime.Offset {
	_, offsets, _ := n.Health.Median(n.Raft.Members(), time.Now())
	return offsets
}

// warn logs which clocks are wrong, on the leader, when those are others than before.
func (n clockWatch) warn() {
	if !n.Leads() {
		return
	}
	var names []string
	offsets := n.ClockOffsets()
	for _, o := range offsets {
		if o.Offset.Abs() > logtime.Slack {
			names = append(names, o.Node)
		}
	}
	if slices.Equal(names, n.clocks.wrong) {
		return
	}
	n.clocks.wrong = names
	if len(names) > 0 {
		n.logger.Warn("clocks of nodes differ from the median of the voters', which the log's time follows", "clocks",
			logtime.Wrong(offsets))
	} else {
		n.logger.Info("the clocks of all nodes agree again")
	}
}

// A ClockAnswer is what a node says when it is asked for the time: u64 its wall clock and u64 the log's time as it goes
// on with it, both in ms since 1970; and, if it is asked for that as well, how its disk is: u8 1 if it is nearly full,
// else 0, and u32 the ms that a write to the log takes. A [memberhealth.DrainRoom] may follow.
type ClockAnswer struct {
	wall, log logtime.Moment
	disk      memberhealth.State
}

// ClockQuestion is the payload of this release's request. It says which response the sender can parse: an empty payload
// asks for the two times, 1 also for the state of the disk, and 2 also for the drain room. Releases that do not know
// the drain room treat 2 as 1.
var ClockQuestion = []byte{2}

// AppendClocks appends this node's response to question.
func (n *Replica) AppendClocks(dst, question []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, logtime.Wall(n.settings.WallClock()))
	dst = binary.BigEndian.AppendUint64(dst, n.Clock.Read())
	if len(question) == 0 {
		return dst
	}
	disk := n.Health.State()
	if dst = disk.Append(dst); question[0] < ClockQuestion[0] {
		return dst
	}
	return disk.Drain.Append(dst)
}

// ParseClocks reads what a node said at a time.
func ParseClocks(b []byte, at time.Time) (a ClockAnswer, ok bool) {
	switch len(b) {
	case 16:
	case 16 + memberhealth.StateSize:
		a.disk = memberhealth.ParseState(b[16:])
	case 16 + memberhealth.StateSize + memberhealth.DrainRoomSize:
		a.disk = memberhealth.ParseState(b[16:])
		a.disk.Drain = memberhealth.ParseDrainRoom(b[16+memberhealth.StateSize:])
	default:
		return a, false
	}
	a.wall = logtime.Moment{MS: binary.BigEndian.Uint64(b), At: at}
	a.log = logtime.Moment{MS: binary.BigEndian.Uint64(b[8:]), At: at}
	return a, max(a.wall.MS, a.log.MS) <= entry.LastStamp
}
