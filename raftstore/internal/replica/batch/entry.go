package batch

import (
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A batch is a log entry, with who waits for it.
type batch struct {
	lane     *lane
	buf      []byte
	count    int // of operations
	admitted int // bytes of the operations that store data although disks are nearly full
	waiting  []*Proposal
	began    time.Time // when the first of its operations came
	proposed time.Time
}

// gather makes an entry of the first operations of a lane: as many as fit, and at least one. late are those that have
// waited for too long, or for which there is no room any more. They are not in the entry, which is nil if no others
// wait. Called with mu held.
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
	// minPaddedBytes is what an entry has at least that is followed by spacers.
	minPaddedBytes = 32 << 10
	// paddingEntries is how many these are, the fewest after which bbolt begins another page.
	paddingEntries = 4
)

// spacers are empty entries to follow an entry of so many bytes with this header. A log in a bbolt file has up to four
// entries in a page, however large they are, and writes the last page anew with each entry that comes. Behind a large
// entry, empty ones are the last page, and so the large one is written once.
func pagePadding(bytes int, h entry.Header) [][]byte {
	if bytes < minPaddedBytes {
		return nil
	}
	h.Count = 0
	empty := entry.Begin(nil)
	entry.PutHeader(empty, h)
	return slices.Repeat([][]byte{empty}, paddingEntries)
}

// turnAway tells the waiters of operations why they are not carried out.
func reject(all []*Proposal, why error) {
	for _, p := range all {
		p.waiter(nil, why)
	}
}
