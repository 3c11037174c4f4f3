package cluster

import (
	"strings"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A reason is why a node has not been taken into a cluster yet, or has no leader.
type reason struct {
	mu        sync.Mutex // never held while a disk is waited for
	notJoined string     // why it has not been taken in
	kind      string     // of joins; it stays the same while the details change
	stuck     string     // why there can be no leader any more
}

// Reason is why this node has not been taken into a cluster yet, and why there can be no leader any more. Both are
// empty where all is well.
func (m *Member) Reason() (joins, stuck string) {
	m.reason.mu.Lock()
	defer m.reason.mu.Unlock()
	return m.reason.notJoined, m.reason.stuck
}

// maxReason bounds the reason that a node gives for not being a member.
const maxReason = 4 << 10

// setJoinReason notes why this node has not been taken into a cluster. The details may change at any time: the reason is
// logged when its kind is another than before, unless the kind is empty.
func (m *Member) setJoinReason(kind, why string) {
	why = strings.ReplaceAll(why, "\n", "; ") // of several addresses, one each
	why = why[:min(len(why), maxReason)]      // other nodes have a say in it, and are told it
	m.reason.mu.Lock()
	if m.Dir.Identity().Phase == datadir.PhaseMember { // it was taken in while somebody found out why it was not
		kind, why = "", ""
	}
	changed := m.reason.kind != kind
	m.reason.kind, m.reason.notJoined = kind, why
	m.reason.mu.Unlock()
	if changed && kind != "" {
		m.Logger.Warn("not a member of a cluster yet", "reason", why)
	}
}

// setStuck notes why there can be no leader, empty if there can.
func (m *Member) setStuck(why string) {
	m.reason.mu.Lock()
	news := m.reason.stuck == "" && why != ""
	m.reason.stuck = why
	m.reason.mu.Unlock()
	if news {
		m.Logger.Error("this cluster has lost its majority", "problem", why)
	}
}
