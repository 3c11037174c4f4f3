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

// levelSpeedup is the factor by which a node polls the members more often just after a leader change. The polls ask
// which format level (version of the data formats) each member supports.
const levelSpeedup = 16

// levelWaitRounds is how many Timing.Level intervals a node waits for unreachable members before it stops expecting the
// cluster's format level to rise.
const levelWaitRounds = 3

// A levelRaiser raises the cluster's format level (see package level) once all members support a newer one. It runs on
// every node, so that each can report what blocks the upgrade, but only the leader raises the level.
type levelRaiser struct {
	*admission
	held    atomic.Pointer[HeldLevel]
	settled atomic.Bool // settled is set once this node has stopped waiting for the cluster's format level to rise.

	leader      serverid.ID // leader is the cluster's leader as of the last call of Interval.
	changed     time.Time   // changed is when the leader last changed.
	firstLeader time.Time   // firstLeader is when this node first knew a leader, or zero.
	// term is the last Raft term in which this node, as the leader, checked which format levels the members support.
	term uint64
}

// A HeldLevel explains why the cluster's format level is lower than the newest level that this node supports.
type HeldLevel struct {
	Why string // Why names the members that keep the cluster's format level from rising, each with its reason.
	// Reads is set if the format level cannot rise because a member runs a release that cannot read a newer level.
	Reads bool
	Since time.Time

	// lasting is set if the cluster cannot upgrade its format level until an operator acts, because a member is
	// configured to stay at its level or runs an older release. It is false if members are merely unreachable.
	lasting bool
}

// HeldLevel returns what prevents the cluster's format level from rising, or nil if nothing does.
func (m *Member) HeldLevel() *HeldLevel { return m.levels.held.Load() }

// LevelSettled reports whether this node no longer expects the cluster's format level to rise soon. That is the case
// when the node's state already has the newest level, when a member blocks the upgrade, or when the node has waited
// long enough. Once true, the result stays true.
func (m *Member) LevelSettled() bool {
	return m.levels.settled.Load() || m.State.Level() >= level.Newest
}

// limitWait ends this node's wait for an upgrade of the cluster's format level (the version of its data formats) after
// a timeout. The timeout starts when the node first sees a leader. It is short if a member is known to block the
// upgrade, for example by being unreachable, and longer otherwise.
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

// Interval implements [probe.Watcher]. It returns 0 once the cluster has the newest format level that this node
// supports.
func (l *levelRaiser) Interval() time.Duration {
	if l.State.Level() >= level.Newest {
		l.held.Store(nil)
		return 0
	}
	if now := l.Raft.LeaderID(); now != l.leader {
		l.leader, l.changed = now, time.Now()
	}
	l.limitWait()
	// A new leader checks the members' format levels immediately, because client requests are waiting for the level to
	// rise.
	if l.Leads() && l.term != l.Raft.Term() {
		return time.Millisecond
	}
	return min(max(time.Since(l.changed), l.Timing.Level/levelSpeedup), l.Timing.Level)
}

// Observe implements [probe.Watcher]. It records what blocks a format level upgrade, and on the leader raises the level
// if nothing does.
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

// commonLevel returns the highest format level that all members support. If a member blocks the upgrade, it returns the
// current level and the reason.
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
		// Treat a node that does not regard this node as a member as unreachable, because it does not reveal its format
		// level.
		case h == nil || !h.KnowsRequester():
			why = append(why, m.ID.Name()+" is unreachable")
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

// raise makes the next log entry raise the cluster's format level to the level to. It does nothing if the cluster's
// membership differs from members. It holds configMu, so that no node is admitted concurrently.
func (l *levelRaiser) raise(members []raftnode.Member, to int) {
	l.configMu.Lock()
	defer l.configMu.Unlock()
	if len(members) == 0 || !slices.Equal(members, l.Raft.Members()) {
		return
	}
	l.Raise(to)
	l.Logger.Info("raising the cluster level: all members support the newer formats", "level", to)
}

// recordLevel writes the format level of the data directory's files to node.json. If the disk is full, the next tick
// retries.
func (m *Member) recordLevel() {
	format := datadir.FormatAt(m.State.Level())
	if m.Dir.Identity().Format >= format {
		return
	}
	err := m.Dir.ChangeIfServer(m.ID, func(id *datadir.Identity) { id.Format = format })
	if err != nil && !fsutil.IsDiskFull(err) {
		m.Fail(err)
	}
}

// CheckSnapshotReadable returns an error if the given member's release is too old to read a snapshot of this node's
// state. Without this check, Raft would send the whole snapshot over and over.
func (m *Member) CheckSnapshotReadable(id serverid.ID, address string) error {
	now := m.State.Level()
	if now == level.First {
		return nil
	}
	h, err := m.Others.Probe(m.Context, peernet.Peer{ID: id, Address: address})
	if err == nil && h.KnowsRequester() && h.Reads() < now {
		return fmt.Errorf("%s supports only format level %d, but the data has level %d: upgrade that node", id.Name(),
			h.Reads(), now)
	}
	return nil // Allow the snapshot even if the probe failed. Raft will get the same connection error itself.
}

// checkJoinerLevel returns an error if the joining node's release does not support the cluster's format level.
func (a *admission) checkJoinerLevel(req *request) error {
	reads := max(req.ReadsLevel, level.First)
	if now := a.Level(); reads < now {
		a.PeerLog.WarnOf(req.name(), "join request refused: the node's version is too old", "node",
			req.name(), "reads", reads, "level", now)
		return errs.Refuse("this cluster is at level %d, but %s supports only level %d: upgrade that node",
			now, req.name(), reads)
	}
	return nil
}
