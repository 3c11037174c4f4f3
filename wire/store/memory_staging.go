package store

import (
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// This file accounts for staged trees: the temporary copies of paged collections that large transactions write before
// they commit. Package internalkey defines the rules.

// isStaging reports whether n is the key of the temporary owner of a staged tree.
func (n *itemKey) isStaging() bool { return n.isRecord() && internalkey.IsStaging(n.id) }

// stagingUsage returns the number of staged trees, and the size of their roots and pages.
func (m *Memory) stagingUsage() (u internalkey.Usage) {
	for _, x := range m.queues[stagingQueue] {
		u.Add(1, int(x.size()))
		if x.tree != 0 {
			u.Bytes += int(m.trees[x.treeID()].bytes)
		}
	}
	return u
}

// stagingFits reports whether the staged trees stay within their limits if parts are committed. It ignores any space
// that the parts would free.
func (m *Memory) stagingFits(parts []wire.Part) bool {
	var growth internalkey.Usage
	staged := make(map[treeID]bool)
	for _, x := range m.queues[stagingQueue] {
		staged[x.treeID()] = true
	}
	for i := range parts {
		if p := &parts[i]; p.Do == wire.DoStore && !codec.IsPageDB(p.DB) && internalkey.IsStaging(p.Key) {
			root := m.growth(itemKey{p.DB + 1, string(p.Key)}, len(p.Value))
			growth.Add(root.Records, root.Bytes)
			staged[treeOfPart(p)] = true
		}
	}
	for i := range parts {
		if p := &parts[i]; p.Do == wire.DoStore && codec.IsPageDB(p.DB) && staged[treeOfPart(p)] {
			growth.Bytes += len(p.Key) + len(p.Value)
		}
	}
	return m.stagingUsage().AllowsStaging(growth, 0)
}
