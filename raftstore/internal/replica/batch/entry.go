package batch

import (
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A batch is one encoded log entry, together with the proposals that wait for its results.
type batch struct {
	lane     *lane
	buf      []byte
	count    int // the number of operations in buf
	admitted int // admitted is how many bytes of data in this entry were accepted although disks are nearly full.
	waiting  []*Proposal
	began    time.Time // when the first operation was queued
	proposed time.Time
}

// gather builds the log entry x from as many proposals at the front of the queue l as fit, and at least one. It skips
// proposals that have timed out, or that must be refused because disks are nearly full, and returns them as its second
// result. x is nil if no proposal remains. The caller must hold b.mu.
func (b *Batcher) gather(l *lane, now time.Time) (x *batch, late []*Proposal) {
	for p := l.First(); p != nil; p = l.First() {
		if p.count > 0 && now.Sub(p.queuedAt) > queueTimeout || b.refuses(p.ops) {
			l.dequeue(p)
			late = append(late, p)
			continue
		}
		if x == nil {
			size := max(p.size, min(l.bytes, l.limit))
			x = &batch{lane: l, began: p.queuedAt, buf: slices.Grow(entry.Begin(nil), size)}
		} else if x.count > 0 && len(x.buf)+p.size > l.limit {
			break
		}
		for i := range p.ops {
			x.buf = entry.AppendOp(x.buf, &p.ops[i])
			if b.diskFull.Load() && p.ops[i].Stores() {
				x.admitted += len(p.ops[i].Data)
			}
		}
		x.count += p.count
		x.waiting = append(x.waiting, p)
		l.dequeue(p)
	}
	return x, late
}

const (
	// minPaddedBytes is the size from which a log entry is followed by empty padding entries; see pagePadding.
	minPaddedBytes = 32 << 10
	// paddingEntries is the number of empty entries that follow a large entry. It is the smallest number that makes
	// bbolt start a new page.
	paddingEntries = 4
)

// pagePadding returns the empty entries to append after an entry with the given size and header, or nil if the entry is
// small. bbolt keeps up to four entries in a page regardless of their size, and rewrites the last page on every append.
// The padding moves a large entry off the last page, so that it is written only once.
func pagePadding(bytes int, h entry.Header) [][]byte {
	if bytes < minPaddedBytes {
		return nil
	}
	h.Count = 0
	empty := entry.Begin(nil)
	entry.PutHeader(empty, h)
	return slices.Repeat([][]byte{empty}, paddingEntries)
}

// reject calls the Waiter of each proposal in all with the error why.
func reject(all []*Proposal, why error) {
	for _, p := range all {
		p.waiter(nil, why)
	}
}
