package admin

import (
	"time"

	"github.com/distcache/distcache/raftstore"
)

// A refusalTotal counts the writes that the cluster has refused for lack of memory since this node started. Only the
// leader knows of them, and its count ends with its process. The zero value is ready to use. It is not safe for
// concurrent use.
type refusalTotal struct {
	total  uint64
	latest map[string]refusalReading // by the member's name
}

// A refusalReading is what a member has last reported.
type refusalReading struct {
	refused uint64
	uptime  int64
}

// update adds the refusals that are new in members, and returns the total. ownUptime is that of this node, in seconds.
func (t *refusalTotal) update(members []raftstore.Member, ownUptime int64) uint64 {
	if t.latest == nil {
		t.latest = make(map[string]refusalReading)
	}
	for _, m := range members {
		if isUnreachable(m) {
			continue
		}
		before, isKnown := t.latest[m.Name]
		switch {
		case !isKnown && m.Uptime > ownUptime+int64(historyStep/time.Second): // Its count began before this node's.
		case m.Uptime < before.uptime, m.KeyMemoryRefused < before.refused: // Its count has started again.
			t.total += m.KeyMemoryRefused
		default:
			t.total += m.KeyMemoryRefused - before.refused
		}
		t.latest[m.Name] = refusalReading{m.KeyMemoryRefused, m.Uptime}
	}
	return t.total
}
