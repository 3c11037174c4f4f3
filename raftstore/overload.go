package raftstore

import "github.com/distcache/distcache/internal/monitoring/symptom"

var _ symptom.OverloadCounter = storeExtension{}

// Overloads implements [symptom.OverloadCounter].
func (s storeExtension) Overloads() uint64 {
	if n := s.node.Load(); n != nil {
		return n.Batcher.Overloads()
	}
	return 0
}
