package state

import "github.com/distcache/distcache/raftstore/internal/format/level"

// HasOldData reports whether the last applied entry is below level.Oldest, or no entry has been applied.
func (m *Machine) HasOldData() bool { return m.Level() < level.Oldest }
