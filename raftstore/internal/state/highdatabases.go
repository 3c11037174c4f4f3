package state

import (
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/protocol/codec"
)

// firstHigh is the namespace of the first database that needs level.HighDatabases.
const firstHigh = Records + codec.LowDatabases

// A HighUse describes the use of the high databases. If two results of Machine.HighDatabases are equal, no key has been
// created in those databases between the calls.
type HighUse struct {
	InUse   bool // InUse is true if a high database has keys or a limit.
	changes uint64
}

// HighDatabases returns the current use of the high databases.
func (m *Machine) HighDatabases() (use HighUse) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for at := firstHigh; at < firstPages; at++ {
		hasKeys := m.c.spaces[at] != nil && m.c.spaces[at].index.len() > 0
		use.InUse = use.InUse || hasKeys || m.c.limitOf(at) != dblimit.Limit{}
		use.changes += m.c.keySets[at.DB()]
	}
	return use
}
