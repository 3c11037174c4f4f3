package cluster

import (
	"strings"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A reason holds the explanations of why this node has not joined a cluster yet, or can never have a leader again.
type reason struct {
	mu        sync.Mutex // mu guards the fields below. It is never held during disk I/O.
	notJoined string     // notJoined explains why this node has not been admitted to a cluster.
	// kind is the category of the explanation in notJoined. It stays the same while the explanation's details change.
	kind  string
	stuck string // stuck explains why no leader can be elected any more.
}

// Reason returns why this node has not been admitted to a cluster yet (joins), and why no leader can be elected any
// more (stuck). Both are empty on a healthy member.
func (m *Member) Reason() (joins, stuck string) {
	m.reason.mu.Lock()
	defer m.reason.mu.Unlock()
	return m.reason.notJoined, m.reason.stuck
}

// maxReason is the maximum length, in bytes, of the explanation of why a node is not a member.
const maxReason = 4 << 10

// setJoinReason records why this node has not been admitted to a cluster. Because the details change often, it logs a
// warning only when kind changes to a new non-empty value.
func (m *Member) setJoinReason(kind, why string) {
	// Put the reason on one line. An error from errors.Join has one line per address.
	why = strings.ReplaceAll(why, "\n", "; ")
	// Truncate the reason, because it may contain text from other nodes and is sent to other nodes in turn.
	why = why[:min(len(why), maxReason)]
	m.reason.mu.Lock()
	// Discard the reason if this node has become a member in the meantime.
	if m.Dir.Identity().Phase == datadir.PhaseMember {
		kind, why = "", ""
	}
	changed := m.reason.kind != kind
	m.reason.kind, m.reason.notJoined = kind, why
	m.reason.mu.Unlock()
	if changed && kind != "" {
		m.Logger.Warn("not a member of a cluster yet", "reason", why)
	}
}

// setStuck records why no leader can be elected any more. An empty string clears the reason.
func (m *Member) setStuck(why string) {
	m.reason.mu.Lock()
	news := m.reason.stuck == "" && why != ""
	m.reason.stuck = why
	m.reason.mu.Unlock()
	if news {
		m.Logger.Error("this cluster has lost its majority", "problem", why)
	}
}
