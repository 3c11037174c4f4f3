package state

import (
	"maps"
	"slices"
)

// Unfinished identifies the large transactions (staging.go, pieces.go) and the restore (replace.go) that had staged
// items when [Machine.Unfinished] was called. Staged items are invisible copies, so a client's deletion does not remove
// them.
type Unfinished struct {
	trees   []treeID
	pieces  []string // pieces holds the keys of the staged pieces.
	restore string   // restore is the ID of the restore, or "" if there was none.
}

// Unfinished returns the large transactions and the restore that have staged items now.
func (m *Machine) Unfinished() (u Unfinished) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, s := range m.c.spaces.keyed {
		for number := range s.forest.staging {
			u.trees = append(u.trees, treeID{s.at, number})
		}
		u.pieces = slices.AppendSeq(u.pieces, maps.Keys(s.pieces))
	}
	if m.c.staged != nil {
		u.restore = m.c.staged.id
	}
	return u
}

// HasFinished reports whether everything in earlier has been committed, aborted or has expired.
func (m *Machine) HasFinished(earlier Unfinished) bool {
	now := m.Unfinished()
	if earlier.restore != "" && earlier.restore == now.restore {
		return false
	}
	return !overlap(earlier.trees, now.trees) && !overlap(earlier.pieces, now.pieces)
}

// overlap reports whether a and b have an element in common.
func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.Contains(b, x) })
}
