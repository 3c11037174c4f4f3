package state

import (
	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// The change feed
//
// While the machine applies a log entry, it adds an event to its feed.Ring for each change. The invariants are:
//
//  1. The events of an entry, and their order, depend only on the Raft log. A position therefore means the same on
//     every node. Changing which events an entry causes needs a new cluster level.
//  2. The ring is not part of the state. It starts empty after a restart, a snapshot or a recovery from quorum loss.
//  3. An entry's events are in the ring before any reader sees the entry's index as applied.
//  4. Pages, re-encryption and the staging of a restore cause no events.

// Feed returns the ring that holds the machine's recent events. Callers may only read from it.
func (m *Machine) Feed() *feed.Ring { return m.feed }

// feedStamp returns the stamp for the positions of the last applied entry. It covers the running hash and the version
// counter. A recovery from quorum loss makes that counter jump, and so invalidates all earlier positions. That is
// necessary because a watcher may have read data that the recovery has discarded.
func (m *Machine) feedStamp() uint64 {
	history := m.c.hash
	if history == 0 {
		history = mix(m.c.applied) ^ m.c.stamp
	}
	return mix(history) ^ m.c.seq
}

// emit adds an event about the session or record with the given ID to the change feed. kind is the event's kind for a
// record, and is converted for a session. codes are a record's keyspace notifications.
func (m *Machine) emit(kind wire.Kinds, at Space, id []byte, codes ...notify.Code) {
	if m.c.level < level.Notifications {
		codes = nil
	}
	switch {
	case at == Sessions:
		m.feed.Add(feed.SessionKind(kind), 0, id)
	case !at.HoldsPages():
		m.feed.Add(kind, at.DB(), id, codes...)
	}
}

// publish adds the message in p to the feed.
func (m *Machine) publish(p *entry.Part) {
	m.feed.AddMessage(p.DB, p.Key, p.Value, p.Sealed)
	if id, err := seal.RingOf(p.Value); p.Sealed && err == nil {
		m.messageRings[id] = m.c.applied + 1
	}
}

// messageRings maps each encryption key ring to the approximate index of the last log entry that published a message
// encrypted with that ring. Machine.mu guards it.
type messageRings map[seal.RingID]uint64

// countOthers returns the number of key rings, other than the given one, that are needed to decrypt the messages after
// the log index floor.
func (rings messageRings) countOthers(ring seal.RingID, floor uint64) (n int) {
	for id, index := range rings {
		if id != ring && index > floor {
			n++
		}
	}
	return n
}
