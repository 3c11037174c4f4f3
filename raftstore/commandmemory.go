package raftstore

import "github.com/distcache/distcache/internal/base/budget"

var _ budget.Neighbor = storeExtension{}

// CommandMemory implements [budget.Neighbor].
func (s storeExtension) CommandMemory() int {
	if n := s.node.Load(); n != nil {
		return n.CommandMemory()
	}
	return budget.MinSize
}
