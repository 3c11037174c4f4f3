package raftstore

import "github.com/distcache/distcache/internal/core/symptom"

func init() {
	symptom.Overloads = func(store any) uint64 {
		if n := store.(*Store).node.Load(); n != nil {
			return n.Batcher.Overloads()
		}
		return 0
	}
}
