package memberhealth

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A DrainRoom is how many bytes a node can certainly write to its Raft log, and again to its state file, for operations
// that drain data from a nearly full disk.
type DrainRoom struct {
	Bytes int64
	Known bool // false for a node that has no reserve, or whose release does not report the room
}

// DrainRoomSize is the size of an encoded DrainRoom: u32 KiB.
const DrainRoomSize = 4

// Append appends the encoded room to dst. It appends nothing if the room is unknown.
func (r DrainRoom) Append(dst []byte) []byte {
	if !r.Known {
		return dst
	}
	return binary.BigEndian.AppendUint32(dst, uint32(min(max(r.Bytes>>10, 0), math.MaxUint32)))
}

// ParseDrainRoom decodes the first DrainRoomSize bytes of b.
func ParseDrainRoom(b []byte) DrainRoom {
	return DrainRoom{Bytes: int64(binary.BigEndian.Uint32(b)) << 10, Known: true}
}

// SetDrainRoom records the room of this node.
func (d *Members) SetDrainRoom(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.own.Drain = DrainRoom{Bytes: bytes, Known: true}
}

// LeastDrainRoom returns the smallest room of this node and of the members that have reported recently. Every member
// stores every log entry, and a member that runs out of disk space stops.
func (d *Members) LeastDrainRoom(self serverid.ID, now time.Time) DrainRoom {
	d.mu.Lock()
	defer d.mu.Unlock()
	least := d.own.Drain
	for id, r := range d.reports {
		recent := id != self && now.Sub(r.clock.At) <= logtime.AgreedFor
		if recent && r.Drain.Known && (!least.Known || r.Drain.Bytes < least.Bytes) {
			least = r.Drain
		}
	}
	return least
}
