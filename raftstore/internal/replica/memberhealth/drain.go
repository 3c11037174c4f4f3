package memberhealth

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A DrainSpace is how many bytes a node can certainly write to its Raft log, and again to its state file, for operations
// that drain data from a nearly full disk.
type DrainSpace struct {
	Bytes int64
	Known bool // false for a node that has no reserve, or whose release does not report the room
}

// DrainSpaceSize is the size of an encoded DrainSpace: u32 KiB.
const DrainSpaceSize = 4

// Append appends the encoded room to dst. It appends nothing if the room is unknown.
func (s DrainSpace) Append(dst []byte) []byte {
	if !s.Known {
		return dst
	}
	return binary.BigEndian.AppendUint32(dst, uint32(min(max(s.Bytes>>10, 0), math.MaxUint32)))
}

// ParseDrainSpace decodes the first DrainSpaceSize bytes of b.
func ParseDrainSpace(b []byte) DrainSpace {
	return DrainSpace{Bytes: int64(binary.BigEndian.Uint32(b)) << 10, Known: true}
}

// SetDrainSpace records the room of this node.
func (m *Members) SetDrainSpace(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.own.Drain = DrainSpace{Bytes: bytes, Known: true}
}

// MinDrainSpace returns the smallest room of this node and of the members that have reported recently. Every member
// stores every log entry, and a member that runs out of disk space stops.
func (m *Members) MinDrainSpace(self serverid.ID, now time.Time) DrainSpace {
	m.mu.Lock()
	defer m.mu.Unlock()
	least := m.own.Drain
	for id, r := range m.reports {
		recent := id != self && now.Sub(r.clock.At) <= logtime.MaxReportAge
		if recent && r.Drain.Known && (!least.Known || r.Drain.Bytes < least.Bytes) {
			least = r.Drain
		}
	}
	return least
}
