package peernet

import (
	"errors"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Avoiding replication backoff
//
// hashicorp/raft retries replication to an unreachable follower with exponential backoff, up to ten seconds. A follower
// that comes back could get no entries for that long, and if another node failed in the meantime, nothing could be
// committed.
//
// Heartbeats do not back off that far: two are sent per heartbeat timeout. So the transport blocks replication to a
// follower that misses heartbeats, and returns the error only when heartbeats succeed again. Raft then retries
// immediately.

var errDown = errors.New("the node is not responding to heartbeats")

// downPoll is how often a sender that is blocked on an unreachable follower checks whether it still needs to wait.
const downPoll = 100 * time.Millisecond

// followerHealth tracks which followers are not responding to heartbeats. It is safe for concurrent use.
type followerHealth struct {
	mu   sync.Mutex
	down map[serverid.ID]outage
}

// An outage is a period during which a follower does not respond to heartbeats. It applies to one Raft term only, so
// that in a later term the leader tries the follower again before it waits.
type outage struct {
	term uint64
	over chan struct{}
}

// heartbeat records the outcome of a heartbeat to the follower id. A failure starts an outage, and a success ends it.
func (h *followerHealth) heartbeat(id serverid.ID, term uint64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	o, ok := h.down[id]
	if ok && o.term > term {
		return // ignore a heartbeat from an earlier term
	}
	if ok && (err == nil || o.term < term) {
		close(o.over)
		delete(h.down, id)
		ok = false
	}
	if err != nil && !ok {
		if h.down == nil {
			h.down = make(map[serverid.ID]outage)
		}
		h.down[id] = outage{term, make(chan struct{})}
	}
}

// outage returns a channel that is closed when the follower id responds to heartbeats again. It returns nil if the
// follower has no outage in term.
func (h *followerHealth) outage(id serverid.ID, term uint64) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o, ok := h.down[id]; ok && o.term == term {
		return o.over
	}
	return nil
}

// waitWhileDown waits for an unreachable follower to respond again, which closes the channel over. It returns early if
// the function needed returns false.
func waitWhileDown(over <-chan struct{}, needed func() bool) {
	t := time.NewTicker(downPoll)
	defer t.Stop()
	for needed() {
		select {
		case <-over:
			return
		case <-t.C:
		}
	}
}
