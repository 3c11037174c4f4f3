package memberhealth

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A DrainSpace is how many bytes a node can safely write, to both its Raft log and its state file, for operations that
// shrink the data on a nearly full disk.
type DrainSpace struct {
	Bytes int64
	// Known is false if the node keeps no reserve of free disk space, or runs a release that does not report Bytes.
	Known bool
}

// DrainSpaceSize is the size of an encoded DrainSpace, which is a big-endian uint32 in units of KiB.
const DrainSpaceSize = 4

// Append appends the encoding of s to dst. It appends nothing if s.Known is false.
func (s DrainSpace) Append(dst []byte) []byte {
	if !s.Known {
		return dst
	}
	return binary.BigEndian.AppendUint32(dst, uint32(min(max(s.Bytes>>10, 0), math.MaxUint32)))
}

// ParseDrainSpace decodes a DrainSpace, the disk space that a node has left for writes that shrink the data, from the
// first DrainSpaceSize bytes of b.
func ParseDrainSpace(b []byte) DrainSpace {
	return DrainSpace{Bytes: int64(binary.BigEndian.Uint32(b)) << 10, Known: true}
}

// SetDrainSpace records how many bytes this node can still write for operations that shrink the data.
func (m *Members) SetDrainSpace(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.own.Drain = DrainSpace{Bytes: bytes, Known: true}
}

// MinDrainSpace returns the smallest DrainSpace among this node and the members that have reported recently. The
// minimum matters because every member stores every log entry, and a member that runs out of disk space stops.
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
