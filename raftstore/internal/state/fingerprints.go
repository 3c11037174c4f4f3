package state

import (
	"hash/maphash"
	"slices"

	"github.com/distcache/distcache/internal/protocol/codec"
)

// This file validates a snapshot whose indexes do not fit in memory beside the machine's own indexes. The loader then
// rejects exactly the same files, but keeps only eight bytes per item. So Machine.Install drops the old indexes only
// for a file that is known to load.

// fingerprints finds duplicate items by a 64-bit hash of their generation and ID. Among ten million items, two hashes
// collide in one of 370,000 snapshots. That snapshot is sent again, and is then checked with another seed.
type fingerprints struct {
	seed maphash.Seed
	// parts holds the hashes by their lowest bits. One large slice would need twice the memory whenever it grows.
	parts [64][]uint64
}

func (f *fingerprints) add(generation uint64, id []byte) {
	hash := maphash.Bytes(f.seed, id) ^ maphash.Comparable(f.seed, generation)
	part := &f.parts[hash%uint64(len(f.parts))]
	*part = append(*part, hash)
}

// hasDuplicate reports whether an item has been added twice.
func (f *fingerprints) hasDuplicate() bool {
	for _, part := range f.parts {
		slices.Sort(part)
		if len(slices.Compact(part)) < len(part) {
			return true
		}
	}
	return false
}

// reserve reports whether there is room to index x, which is an item of s.
func (l *loader) reserve(s *space, x *item) bool {
	l.room -= itemFootprint(s.at, len(x.id))
	if x.kind == pieceType {
		l.room -= int64(len(x.data))
	}
	return l.room >= 0
}

// addFingerprint notes an item of s without indexing it. The first call also replaces the items that have been indexed
// so far by their fingerprints.
func (l *loader) addFingerprint(s *space, id []byte) error {
	if l.fingerprints == nil {
		l.fingerprints = &fingerprints{seed: maphash.MakeSeed()}
		if err := l.forgetIndexed(); err != nil {
			return err
		}
	}
	if s.at.HoldsPages() && len(id) != codec.PageKeySize { // See rebuildTrees.
		return errRecord
	}
	l.fingerprints.add(s.generation, id)
	return nil
}

func (l *loader) forgetIndexed() error {
	var id []byte
	for s := range l.each {
		for _, r := range s.index.order {
			id = s.index.appendID(id[:0], r)
			if err := l.addFingerprint(s, id); err != nil {
				return err
			}
		}
		*s = *newSpace(s.at, s.generation)
	}
	return nil
}
