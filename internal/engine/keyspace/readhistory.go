package keyspace

import (
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire/store"
)

// A readHistory records how one attempt of a batch has read from the store. It decides whether the next read may be
// tentative, which means that the leader skips its quorum check (tentative.go), and whether the reads need validation.
type readHistory struct {
	// These two fields are set only for the first attempt, and only if the store is not in memory.
	isFirstAttempt bool
	expectsWrite   bool // whether the attempt will probably end with a commit

	count     int  // the number of separate reads, whose results may be inconsistent with each other
	tentative bool // whether any read was tentative
	examined  bool // whether a transaction has examined a stored record, on which its writes may then depend
	// hasLatecomer is true if a transaction has joined the batch after the first read. The data already read may then
	// lack writes that this transaction must see.
	hasLatecomer bool

	lists uint32 // the number of lists of missing records that batch.read has begun
}

// mode returns the flags for the next read. values says whether the records' values are needed.
func (h *readHistory) mode(values bool) (how store.How) {
	if values {
		how = store.Values
	}
	// After a second read, the batch must commit or validate anyway. A retry reads normally, or it could starve.
	if h.expectsWrite || h.count > 1 && h.isFirstAttempt {
		how |= store.Tentative
	}
	return how
}

// needsValidation reports whether an attempt that has written nothing must check that its records are still current.
// records is the size of its read set. The check is needed in three cases (invariant 4 in doc.go):
//   - A read was tentative.
//   - A transaction joined after the first read, and could miss a newer write.
//   - The records came from several reads, and could be inconsistent with each other.
func (h *readHistory) needsValidation(records int) bool {
	if h.hasLatecomer || h.tentative && !mutant.TrustTentativeReads {
		return true
	}
	return h.count > 1 && records > 1 && !mutant.SplitLongReads
}
