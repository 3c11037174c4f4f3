package peernet

import (
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// acked tracks the highest Raft log index that each follower has acknowledged to this leader in the current term.
// Within one term a follower's log never shrinks, unless the follower was restored from an older copy or its disk lost
// synced data. The zero value is ready for use.
type acked struct {
	mu    sync.Mutex
	term  uint64
	index map[serverid.ID]uint64
	// sent is when the newest request that each follower has acknowledged in this term was sent.
	sent map[serverid.ID]time.Time
	// bytes is the total size of the entries that each follower has acknowledged, over all terms.
	bytes map[serverid.ID]int64
}

// note records that the follower id has acknowledged entries up to index in term. bytes is the size of the entries in
// the request, and sent is a time before the request was sent.
func (a *acked) note(id serverid.ID, term, index uint64, bytes int, sent time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.bytes == nil {
		a.bytes = make(map[serverid.ID]int64)
	}
	a.bytes[id] += int64(bytes)
	if term > a.term {
		a.term, a.index = term, nil
	}
	if term < a.term {
		return
	}
	if a.index == nil {
		a.index = make(map[serverid.ID]uint64)
		a.sent = make(map[serverid.ID]time.Time)
	}
	a.index[id] = max(a.index[id], index)
	if sent.After(a.sent[id]) {
		a.sent[id] = sent
	}
}

// of returns the highest index that the follower id has acknowledged in term, or 0 if there is none. It also returns
// the total size of the entries that the follower has acknowledged since this node started.
func (a *acked) of(id serverid.ID, term uint64) (index uint64, bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if term == a.term {
		index = a.index[id]
	}
	return index, a.bytes[id]
}

// Acknowledged returns the highest index that the follower id has acknowledged to this leader in term, or 0 if there is
// none. It also returns the total size of the entries that the follower has acknowledged since this node started.
func (t *Transport) Acknowledged(id serverid.ID, term uint64) (index uint64, bytes int64) {
	return t.acked.of(id, term)
}

// InTermAt returns the latest time at which the follower id is known not to have left term, because it has acknowledged
// a request that this leader sent afterwards. It returns the zero time if there is no such request.
func (t *Transport) InTermAt(id serverid.ID, term uint64) time.Time {
	t.acked.mu.Lock()
	defer t.acked.mu.Unlock()
	if term != t.acked.term {
		return time.Time{}
	}
	return t.acked.sent[id]
}
