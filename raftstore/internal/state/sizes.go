package state

import (
	"bytes"

	"github.com/distcache/distcache/internal/protocol/internalkey"
)

// ScanSizes is like Scan, but calls visit with each client's key, and with its size including any pages. visit runs
// while the machine is locked, and must not retain key.
func (m *Machine) ScanSizes(in Space, cursor uint64, count int, prefix []byte, now uint64,
	visit func(key []byte, size int64)) (next uint64, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.c.spaces[in]
	if s == nil || m.err != nil {
		return 0, m.err
	}
	now = max(now, m.c.stamp)
	return s.index.scan(cursor, count, func(e *indexEntry, key []byte) bool {
		if e.expiry > now && bytes.HasPrefix(key, prefix) && !internalkey.IsReserved(key) {
			visit(key, int64(s.weightOf(e)))
		}
		return true
	}), nil
}
