package grants

import (
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// This file announces forward jumps of the log time, which make records expire (invariant 5).

// jumps holds the log times that the holders have been told.
type jumps struct {
	known     logtime.Moment // No holder with a lease assumes an earlier log time.
	announced logtime.Moment // New leases get at least this log time. It equals known unless a jump is pending.
	allowedAt time.Time      // when the leases from before the pending jump's announcement have ended
}

func newJumps(logTime uint64, now time.Time) jumps {
	start := logtime.Moment{MS: logTime, At: now}
	return jumps{known: start, announced: start}
}

// announcedAt returns the announced log time at the local time at.
func (j *jumps) announcedAt(at time.Time) uint64 { return j.announced.Extrapolate(at) }

// MayStamp reports whether a serving leader may give a log entry the timestamp stamp. It does not block. If stamp is a
// large jump, MayStamp announces it, and returns false until the earlier leases have ended.
func (t *Table) MayStamp(stamp uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	j, now := &t.jumps, time.Now()
	isNear := func(m logtime.Moment) bool { return stamp <= m.Extrapolate(now)+uint64(lease.MaxJump.Milliseconds()) }
	if isNear(j.known) || mutant.JumpDuringLease {
		j.announced = j.known // The clocks may have taken a jump back.
		return true
	}
	if !isNear(j.announced) {
		j.announced, j.allowedAt = logtime.Moment{MS: stamp, At: now}, t.lastLeaseEnd()
	}
	if now.Before(j.allowedAt) {
		return false
	}
	j.known = logtime.Moment{MS: min(stamp, j.announcedAt(now)), At: now}
	j.announced = j.known
	return true
}

// HasPendingJump reports whether MayStamp has announced a jump that it has neither allowed nor taken back.
func (t *Table) HasPendingJump() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.jumps.announced != t.jumps.known
}

// lastLeaseEnd returns the time by which all current leases have ended.
func (t *Table) lastLeaseEnd() time.Time {
	end := t.inheritedUntil
	for _, h := range t.holders {
		end = later(end, h.leaseEnd)
	}
	return end
}
