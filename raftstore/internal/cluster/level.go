package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// levelSpeedup is how many times as often the members are asked after a change of leadership.
const levelSpeedup = 16

// levelWaitRounds is for how many times Timing.Level a node waits for members that do not answer, before it accepts that
// the level stays as it is.
const levelWaitRounds = 3

// levels has the leader raise the cluster's level when all members read a greater one: see package level. Every node
// looks, so that each can say what the level waits for.
type levelRaiser struct {
	*admission
	held    atomic.Pointer[HeldLevel]
	settled atomic.Bool // this node has stopped waiting for the level to rise

	leader      serverid.ID // at the last look
	changed     time.Time   // since when
	firstLeader time.Time   // when this node first knew a leader; zero until then
	term        uint64      // the last term in which this node has looked as the leader
}

// A HeldLevel says why a cluster's level could be greater and is not.
type HeldLevel struct {
	Why   string // which member does what
	Reads bool   // a member reads no more
	Since time.Time

	lasting bool // a member holds the level or reads no more; otherwise members are only silent
}

// HeldLevel is nil while nothing holds the cluster's level.
func (m *Member) HeldLevel() *HeldLevel { return m.levels.held.Load() }

// LevelSettled reports whether this node has no reason to expect that the cluster's level is about to rise. That is so
// when the node's state has the newest level, when a member prevents a rise, or when the node has waited long enough.
// Once true, the result stays true.
func (m *Member) LevelSettled() bool {
	return m.levels.settled.Load() || m.State.Level() >= level.Newest
}

// limitWait settles the level if the cluster has had a leader for a while and the level has not risen. The wait is
// short if members are silent. It is longer if this node sees no obstacle, though the leader may see one.
func (l *levelRaiser) limitWait() {
	if !l.hasLeader() {
		return
	}
	if l.firstLeader.IsZero() {
		l.firstLeader = time.Now()
	}
	waited := time.Since(l.firstLeader)
	if waited >= l.Timing.Change || l.held.Load() != nil && waited >= levelWaitRounds*l.Timing.Level {
		l.settled.Store(true)
	}
}

// Every is the time between two looks while this node reads more than the cluster's level.
func (l *levelRaiser) Interval() time.Duration {
	if l.State.Level() >= level.Newest {
		l.held.Store(nil)
		return 0
	}
	if now := l.Raft.LeaderID(); now != l.leader {
		l.leader, l.changed = now, time.Now()
	}
	l.limitWait()
	if l.Leads() && l.term != l.Raft.Term() { // requests are waiting for the new leader to raise the level
		return time.Millisecond
	}
	return min(max(time.Since(l.changed), l.Timing.Level/levelSpeedup), l.Timing.Level)
}

// Look raises the level if nothing is in the way.
func (l *levelRaiser) Observe(all probe.Results) {
	next, held := l.commonLevel(all)
	if old := l.held.Load(); held != nil && held.Reads && old != nil && old.Reads {
		held.Since = old.Since
	}
	l.held.Store(held)
	if held != nil && held.lasting {
		l.settled.Store(true)
	}
	if !l.Leads() {
		return
	}
	if l.term = l.Raft.Term(); held == nil {
		l.raise(all.Members(), next)
	}
}

// common gives the greatest level that all members read, or what is in the way of a greater one than now.
func (l *levelRaiser) commonLevel(all probe.Results) (next int, held *HeldLevel) {
	now := l.State.Level()
	var why []string
	old, holds := false, false
	next = level.Newest
	for _, m := range all {
		h := m.Hello
		if m.ID == l.ID {
			h = &probe.Hello{Facts: probe.Facts{Self: l.Name, ReadsLevel: level.Newest, HoldsLevel: l.HoldLevel}}
		}
		switch {
		case h == nil || !h.KnowsRequester(): // it tells members only what it reads
			why = append(why, m.ID.Name()+" does not answer")
		case h.HoldsLevel:
			why, holds = append(why, m.ID.Name()+" holds it"), true
		case h.Reads() <= now:
			why, old = append(why, fmt.Sprintf("%s reads %d", m.ID.Name(), h.Reads())), true
		default:
			next = min(next, h.Reads())
		}
	}
	if len(why) == 0 {
		return next, nil
	}
	slices.Sort(why)
	return now, &HeldLevel{Why: strings.Join(why, ", "), Reads: old, Since: time.Now(), lasting: old || holds}
}

// raise has the next log entry bring the cluster to a level, which these members read. Nobody is taken in meanwhile.
func (l *levelRaiser) raise(members []raftnode.Member, to int) {
	l.configMu.Lock()
	defer l.configMu.Unlock()
	if len(members) == 0 || !slices.Equal(members, l.Raft.Members()) {
		return
	}
	l.Raise(to)
	l.Logger.Info("all members read later formats: they are written from now on", "level", to)
}

// recordLevel has node.json say the level of the directory's files. On a full disk, the next tick does.
func (m *Member) recordLevel() {
	format := datadir.FormatAt(m.State.Level())
	if m.Dir.Identity().Format >= format {
		return
	}
	err := m.Dir.ChangeOf(m.ID, func(id *datadir.Identity) { id.Format = format })
	if err != nil && !fsutil.IsDiskFull(err) {
		m.Fail(err)
	}
}

// CheckSnapshotReadable refuses a member that can't read this node's state: it would be sent the whole again and again.
func (m *Member) CheckSnapshotReadable(id serverid.ID, address string) error {
	now := m.State.Level()
	if now == level.First {
		return nil
	}
	h, err := m.Others.Probe(m.Context, peernet.Peer{ID: id, Address: address})
	if err == nil && h.KnowsRequester() && h.Reads() < now {
		return fmt.Errorf("%s reads level %d, and the state is of level %d: a later version is needed there", id.Name(),
			h.Reads(), now)
	}
	return nil // an error is that of the connection, which Raft will find
}

// checkJoinerLevel refuses a node that does not read what this cluster writes.
func (a *admission) checkJoinerLevel(req *request) error {
	reads := max(req.ReadsLevel, level.First)
	if now := a.Level(); reads < now {
		a.PeerLog.WarnOf(req.name(), "a node that wants to join was refused: it runs too early a version", "node",
			req.name(), "reads", reads, "level", now)
		return errs.Refuse("this cluster is at level %d, and %s reads %d: start a later version of the program there",
			now, req.name(), reads)
	}
	return nil
}
