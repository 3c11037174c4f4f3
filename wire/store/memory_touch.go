package store

import (
	"slices"

	"github.com/distcache/distcache/wire"
)

// expandTouches returns parts with each wire.DoTouch replaced by the wire.DoStore that has the same effect. It does not
// modify parts. It returns false if a touched record does not exist, or is in a database that parts empty. The caller
// must hold m.mu, and must still check the parts' conditions.
func (m *Memory) expandTouches(parts []wire.Part) (expanded []wire.Part, ok bool) {
	if !slices.ContainsFunc(parts, func(p wire.Part) bool { return p.Do == wire.DoTouch }) {
		return parts, true
	}
	var emptied [wire.Databases]bool
	expanded = slices.Clone(parts)
	for i := range expanded {
		switch p := &expanded[i]; p.Do {
		case wire.DoEmpty:
			emptied[p.DB] = true
		case wire.DoTouch:
			x := m.items[itemKey{p.DB + 1, string(p.Key)}]
			if x == nil || emptied[p.DB] {
				return nil, false
			}
			p.Do = wire.DoStore
			p.Value = x.data
			p.Flags = x.flags
			p.Type = x.kind
			p.Tree = x.tree
		}
	}
	return expanded, true
}
