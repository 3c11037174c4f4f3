package proxycache

import "github.com/distcache/distcache/internal/routing/lease"

// This file decides which records are worth a grant. It affects only speed.
//
// A grant saves this proxy a round trip per read, and costs one per write, so the proxy asks only for records that it
// reads much more often than they change. Each read earns a record one credit, and each change costs writeCost. The
// proxy asks while the credit is positive. So it does not ask for a record that it reads for the first time, for a
// session that each page rewrites, or for the counter of a rate limiter. A setting that changes now and then is asked
// for again at once.
//
// The proxy decides, because the leader does not see hits. The proxy notices a change by its recall, or else by the new
// version in the next response.

const (
	writeCost = 4
	maxCredit = 16 // limits the credit in both directions, so that old behavior is soon forgotten
	// historySlots is the size of the history. Records that share a slot share their credit.
	historySlots = 1 << 16
)

// A history holds the credit of records. The zero value is ready to use, and takes no memory until it is used.
type history struct{ slots *[historySlots]slot }

type slot struct {
	credit int8
	// version is the latest version, truncated, of the record whose ID has the given tag. The tag 0 means no record.
	tag     uint16
	version uint32
}

func (h *history) slot(id lease.ID) *slot {
	if h.slots == nil {
		h.slots = new([historySlots]slot)
	}
	return &h.slots[(uint64(id)+uint64(id.DB()))%historySlots]
}

func (s *slot) add(credit int8) { s.credit = min(max(s.credit+credit, -maxCredit), maxCredit) }

func (h *history) isWorthAGrant(id lease.ID) bool  { return h.slot(id).credit > 0 }
func (h *history) isWrittenOften(id lease.ID) bool { return h.slot(id).credit < 0 }

func (h *history) noteRead(id lease.ID) { h.slot(id).add(1) }

func (h *history) noteRecall(id lease.ID) {
	s := h.slot(id)
	s.add(-writeCost)
	s.tag = 0 // The next version must not count as another change.
}

// noteVersion takes the version with which the server has returned the record id.
func (h *history) noteVersion(id lease.ID, version uint64) {
	s, tag := h.slot(id), max(uint16(id/historySlots), 1)
	if s.tag == tag && s.version != uint32(version) {
		s.add(-writeCost)
	}
	s.tag, s.version = tag, uint32(version)
}
