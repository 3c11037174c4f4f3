package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

const (
	// cleanupPause is the minimum time between two attempts to remove an unreachable voter.
	cleanupPause = 5 * time.Second
	// yieldRetry is the delay before a failed leadership transfer is retried.
	yieldRetry = 5 * time.Second
)

// An autopilot performs the leader's automatic maintenance. It removes dead or rolled-back members, and transfers
// leadership to a healthier voter.
type autopilot struct {
	*admission
	nextYield   time.Time // nextYield is the earliest time of the next leadership transfer.
	nextCleanup time.Time // nextCleanup is the earliest time of the next attempt to remove an unreachable voter.
	// failed lists the voters to which a leadership transfer has failed. The other voters get a turn before a retry.
	failed []serverid.ID
}

func (a *autopilot) tick() {
	a.removeRolledBack()
	a.removeDeadVoter()
	a.yieldLeadership()
}

// remove removes the member id from the cluster and reports whether it succeeded. The last argument describes what is
// wrong with the member, and is logged if the removal fails.
func (a *autopilot) remove(id serverid.ID, because string) bool {
	ctx, cancel := context.WithTimeout(a.Context, a.Timing.Change)
	defer cancel()
	_, err := a.do(ctx, peerrpc.OpDrop, &request{ID: id})
	if err != nil && !errors.Is(err, batch.ErrRetry) {
		a.PeerLog.WarnOf(id.Name()+": "+err.Error(), "cannot remove a member that "+because, "node", id.Name(), "error",
			err)
	}
	return err == nil
}

// removeRolledBack removes members whose Raft logs have lost entries that they had acknowledged. It treats them like
// members that have lost their disks.
//
// It does not remove a voter if the cluster has only two voters. Every quorum then includes this node, which has all
// committed entries. The other voter can therefore do no harm, and Raft sends it the lost entries again.
func (a *autopilot) removeRolledBack() {
	for id := range a.rolledBack.Range {
		m, in := a.Raft.Member(id.(serverid.ID))
		voters, _ := raftnode.Count(a.Raft.Members())
		switch {
		case !in:
		case !m.Voter || voters > 2:
			a.remove(m.ID, "has lost acknowledged log entries")
		case a.hasCaughtUp(m):
			a.rolledBack.Delete(id)
			a.Logger.Warn("a member that had lost log entries has them again, and stays as one of the last two voters",
				"node", m.ID.Name())
		}
	}
}

// hasCaughtUp reports whether the member m, which had lost Raft log entries, again has every entry that it has
// acknowledged.
func (a *autopilot) hasCaughtUp(m raftnode.Member) bool {
	acked := a.Raft.Acknowledged()[m.ID].Index
	h, err := a.probeConfigured(a.Context, m)
	return err == nil && h.LastIndex >= acked
}

// removeDeadVoter removes a voter that has been unreachable for Config.Cleanup, provided that the remaining voters have
// a quorum. It removes at most one voter and then pauses, so that the effect of one removal is known before the next
// removal.
func (a *autopilot) removeDeadVoter() {
	if a.Cleanup == 0 || time.Now().Before(a.nextCleanup) {
		return
	}
	m, silence := a.Health.LongestSilent(a.ID, a.Raft.Members(), time.Now())
	if silence < a.Cleanup {
		return
	}
	a.nextCleanup = time.Now().Add(cleanupPause)
	// Probe the voter once more before removing it. If it responds, it only seemed dead because this node was cut off
	// or suspended.
	if a.isReachable(a.Context, m) {
		return
	}
	if a.remove(m.ID, "is unreachable") {
		a.Logger.Warn("removed a voter that was unreachable for too long", "node", m.ID.Name(), "id", m.ID,
			"address", m.Address, "silent", silence.Round(time.Second))
	}
}

// yieldLeadership transfers leadership to a healthier voter, if there is one.
func (a *autopilot) yieldLeadership() {
	if time.Now().Before(a.nextYield) {
		return
	}
	untried := slices.DeleteFunc(slices.Clone(a.Raft.Members()), func(m raftnode.Member) bool {
		return slices.Contains(a.failed, m.ID)
	})
	to, why := a.Health.Successor(a.ID, untried, time.Now())
	if to == "" {
		a.failed = nil
		return
	}
	a.Logger.Warn("transferring leadership", "to", to.Name(), "reason", why)
	ctx, cancel := context.WithTimeout(a.Context, a.Timing.Change)
	defer cancel()
	if _, err := a.do(ctx, peerrpc.OpTransfer, &request{Name: to.Name()}); err != nil {
		a.nextYield, a.failed = time.Now().Add(yieldRetry), append(a.failed, to)
		a.Logger.Warn("leadership transfer failed", "to", to.Name(), "error", err)
		return
	}
	a.Health.RecordTransfer(time.Now())
}

// ReportRollback reports that a member has lost log entries: its Raft log ends at index last, although it had
// acknowledged index acked. The member may have forgotten its votes too, so the leader will remove it. The report is
// discarded if this node loses leadership first. ReportRollback does not block.
func (m *Member) ReportRollback(id serverid.ID, acked, last uint64) {
	problem := fmt.Sprintf("its log ended at entry %d, and it had acknowledged entry %d: its directory was restored "+
		"from an older copy, or its disk lost data after fsync", last, acked)
	if _, known := m.admission.rolledBack.LoadOrStore(id, problem); !known {
		m.Logger.Error("a member has lost acknowledged log entries; treating it as having lost its disk", "node",
			id.Name(), "id", id, "problem", problem)
	}
}
