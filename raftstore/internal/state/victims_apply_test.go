package state

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// TestApplyIgnoresItsOwnHistoryOfUse lets a node read the leader's victim just before the eviction. The node would now
// choose another record, but must evict the same record as all other nodes.
func TestApplyIgnoresItsOwnHistoryOfUse(t *testing.T) {
	withNamedVictims(t, func(m *sharedMachine) {
		m.fill(0, 101, 100, time.Hour)
		op := evictOp(m.Machine, m.h)
		m.NoteHints(op.Data) // Hints about reads have the same encoding as victims.
		applyNext(m.t, m.Machine, m.h, op)
		m.wantItems(0, 100)
		for victim := range entry.Refs(op.Data) {
			if _, found, err := m.Have(Records, victim.Key, m.h.Stamp); found || err != nil {
				m.t.Errorf("the named victim was not evicted; the error is %v", err)
			}
		}
	})
}

// TestExpiredRecordsMakeRoomWithoutTheLeader fills a store with more expired records than one log entry routinely
// removes, and then lowers its limit. A new session must displace an expired record, and not a live session.
func TestExpiredRecordsMakeRoomWithoutTheLeader(t *testing.T) {
	m := newSharedMachine(t, 0, 0)
	m.h.Version = level.NamedVictims
	m.addSessions(50)
	m.fill(0, maxDropsPerEntry+100, 100, time.Second)
	m.h.Stamp += 2000
	m.h.Capacity = 100
	m.addSessions(1)
	m.wantItems(51, 99)
}
