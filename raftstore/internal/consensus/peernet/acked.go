package peernet

import (
	"sync"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// acked is the last index that each node has acknowledged to this node, as the leader of one term. During a leader's
// term no node's log gets shorter, unless the node was restored from an older copy or its disk has lost synced data.
// The zero value is ready for use.
type acked struct {
	mu    sync.Mutex
	term  uint64
	index map[serverid.ID]uint64
	bytes map[serverid.ID]int64 // of all entries that were acknowledged, in any term
}

// note notes that a node has acknowledged an index in a term, with a request of so many bytes.
func (a *acked) note(id serverid.ID, term, index uint64, bytes int) {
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
	}
	a.index[id] = max(a.index[id], index)
}

// of is the index that a node's log must reach from now on, in a term, and how many bytes the entries had that the node
// has acknowledged since this one started. index is 0 when the node has acknowledged nothing.
func (a *acked) of(id serverid.ID, term uint64) (index uint64, bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if term == a.term {
		index = a.index[id]
	}
	return index, a.bytes[id]
}

// Acknowledged is the last index that a node has acknowledged to this node, as the leader of a term, and how many bytes
// the entries had that it has acknowledged since this node started. index is 0 when there is none.
func (t *Transport) Acknowledged(id serverid.ID, term uint64) (index uint64, bytes int64) {
	return t.acked.of(id, term)
}
