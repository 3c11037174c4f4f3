package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

const (
	// cleanupPause is the time between two attempts to remove a voter, the next one or the same.
	cleanupPause = 5 * time.Second
	// yieldPause is how long a node that has handed leadership over because of its disk does not do so again.
	yieldPause = time.Minute
	// yieldRetry is how long it waits after an attempt that failed.
	yieldRetry = 5 * time.Second
)

// An upkeep is what a leader does about the members by itself, in the membership loop.
type autopilot struct {
	*admission
	nextYield   time.Time // when this node may hand leadership over again because of its disk
	nextCleanup time.Time // when it may look for a voter to remove again
}

func (a *autopilot) tick() {
	a.removeRolledBack()
	a.removeDeadVoter()
	a.yieldLeadership()
}

// remove removes a member because of what it does. It is false when that could not be done.
func (a *autopilot) remove(id serverid.ID, because string) bool {
	ctx, cancel := context.WithTimeout(a.Context, a.Timing.Change)
	defer cancel()
	_, err := a.do(ctx, peerrpc.OpDrop, &request{ID: id})
	if err != nil && !errors.Is(err, batch.ErrRetry) {
		a.PeerLog.WarnOf(id.Name()+": "+err.Error(), "a member that "+because+" is not removed", "node", id.Name(), "error",
			err)
	}
	return err == nil
}

// removeRolledBack removes servers that have forgotten what they acknowledged, as if their disks had been lost.
//
// One of the last two voters stays. Every quorum then includes this node, which has all committed entries, so the other
// voter can't do harm, and Raft sends it the entries again.
func (a *autopilot) removeRolledBack() {
	for id := range a.rolledBack.Range {
		m, in := a.Raft.Member(id.(serverid.ID))
		voters, _ := raftnode.Count(a.Raft.Members())
		switch {
		case !in:
		case !m.Voter || voters > 2:
			a.remove(m.ID, "has forgotten what it had acknowledged")
		case a.hasCaughtUp(m):
			a.rolledBack.Delete(id)
			a.Logger.Warn("a member that had lost log entries has them again, and stays as one of the last two voters",
				"node", m.ID.Name())
		}
	}
}

// hasCaughtUp reports whether a member's log again reaches the last entry that it has acknowledged.
func (a *autopilot) hasCaughtUp(m raftnode.Member) bool {
	acked := a.Raft.Acknowledged()[m.ID].Index
	h, err := a.probeConfigured(a.Context, m)
	return err == nil && h.LastIndex >= acked
}

// removeDeadVoter removes a voter that has not answered for Config.Cleanup, if the others are enough without it. There is one
// attempt at a time, and a pause after it: what the removal of one means for the others is known before the next goes.
func (a *autopilot) removeDeadVoter() {
	if a.Cleanup == 0 || time.Now().Before(a.nextCleanup) {
		return
	}
	m, silence := a.Health.LongestSilent(a.ID, a.Raft.Members(), time.Now())
	if silence < a.Cleanup {
		return
	}
	a.nextCleanup = time.Now().Add(cleanupPause)
	if a.isReachable(a.Context, m) { // this node itself was away
		return
	}
	if a.remove(m.ID, "does not answer") {
		a.Logger.Warn("a voter that did not answer for too long was removed", "node", m.ID.Name(), "id", m.ID,
			"address", m.Address, "silent", silence.Round(time.Second))
	}
}

// yield hands leadership to a voter with a better disk, if there is one.
func (a *autopilot) yieldLeadership() {
	if time.Now().Before(a.nextYield) {
		return
	}
	to, why := a.Health.Successor(a.ID, a.Raft.Members(), time.Now())
	if to == "" {
		return
	}
	a.Logger.Warn("handing leadership over", "to", to.Name(), "reason", why)
	ctx, cancel := context.WithTimeout(a.Context, a.Timing.Change)
	defer cancel()
	a.nextYield = time.Now().Add(yieldPause)
	if _, err := a.do(ctx, peerrpc.OpTransfer, &request{Name: to.Name()}); err != nil {
		a.nextYield = time.Now().Add(yieldRetry)
		a.Logger.Warn("leadership was not handed over", "to", to.Name(), "error", err)
	}
}

// Forgot takes note, on the leader, of a member whose log has become shorter than it had acknowledged: it may have
// forgotten votes as well. It does not block. A node that does not lead knows nothing of that: the next leader has
// brought the members' logs up to its own.
func (m *Member) ReportRollback(id serverid.ID, acked, last uint64) {
	problem := fmt.Sprintf("its log ended at entry %d, and it had acknowledged entry %d: its directory was restored "+
		"from an older copy, or its disk lost what it said it had written", last, acked)
	if _, known := m.admission.rolledBack.LoadOrStore(id, problem); !known {
		m.Logger.Error("a member has forgotten what it had acknowledged, and counts as one that lost its disk", "node",
			id.Name(), "id", id, "problem", problem)
	}
}
