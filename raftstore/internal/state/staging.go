package state

import (
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// This file accounts for what transactions have staged. That is mainly staged trees: the temporary copies of paged
// collections that large transactions write before they commit. A tree is staged while its root has a key with
// internalkey.StagingPrefix. A staged piece (pieces.go) has such a key too, and counts like a root without pages. A
// staged restore (replace.go) does not count here. The invariants are:
//
//  1. From level.StagedTrees on, a staged tree and its root are exempt from eviction and from the store's limits. They
//     have their own limits instead; see package internalkey. Below that level, they count like a client's record.
//  2. The Change that gives a staged tree a client's key needs capacity for the whole tree, less the tree that it
//     replaces. So only the net growth of a transaction causes evictions.
//  3. The accounting is derived from the index, so it is the same after a restart and on a node that got a snapshot.

// exemptsStaging reports whether the cluster's format level is high enough for staged trees to have their own limits.
func (c *contents) exemptsStaging() bool { return c.level >= level.StagedTrees }

// isStaging reports whether the record with the given key is a staged piece or the root of a staged tree, and the
// format level exempts such records from the store's limits.
func (c *contents) isStaging(key []byte) bool {
	return c.exemptsStaging() && internalkey.IsStaging(key)
}

// stagingIn returns what the staged trees use of s. If s holds records, that is the number and size of their temporary
// roots. If s holds pages, it is the size of their pages.
func (c *contents) stagingIn(s *space) (u internalTotals) {
	switch {
	case !c.exemptsStaging():
	case s != s.forest.pages:
		u = s.index.staging
	default:
		for number := range s.forest.staging {
			u.Bytes += int(s.forest.trees[number].bytes)
		}
	}
	return u
}

// stagingUsage returns the number of exempt staged trees, and the size of their roots and pages.
func (c *contents) stagingUsage() internalkey.Usage { return c.sum(c.stagingIn) }
