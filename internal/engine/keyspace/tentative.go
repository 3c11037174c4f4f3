package keyspace

import (
	"cmp"
	"errors"
	"sync/atomic"

	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/wire"
)

// This file saves the leader a quorum check per read. A batch that is expected to write marks its reads as tentative
// (store.Tentative). The leader answers such a read without confirming that it still leads, so the records may be out
// of date. No result rests on a tentative read alone, because an attempt to execute the batch can end in only these
// ways:
//
//  1. It commits. The commit has the whole read set as conditions, so the records were current (invariant 3 in doc.go).
//     Test: TestConcurrentUpdates.
//  2. It writes nothing, as after an error reply, a failed script, a failed WATCH, a refusal by the access rules, or a
//     blocking command that finds no data. The read set is then validated with an ordinary read (invariant 4).
//     Test: TestTentativeReadsFollowWrites.
//  3. One of its requests is refused, which an outdated record may have caused. The read set is then validated too.
//     Test: TestCommitAfterOutdatedRead.
//  4. It has a conflict, and is retried. Only the first attempt of a batch reads tentatively.
//     Test: TestLongReaderReadsTentatively.
//  5. The store fails or does not respond. That error says nothing about the records.
//     Test: TestUnconfirmedRefusalIsNotReported.
//
// Pages and scans are never read tentatively. An outdated root whose pages are gone is a conflict (invariant 10).
//
// With tentative reads, BullMQ runs 1.3 times as many jobs per second.

// errUnconfirmed means that a tentative read has turned out to be out of date. The attempt had no effect. Unlike
// errConflict, this error is no sign that other writers compete for the records.
var errUnconfirmed = errors.New("a tentative read was not confirmed")

// writeHints predicts whether a transaction that may write will really do so. A transaction that writes nothing, such
// as a script that only reads, must confirm a tentative read with a second read, and so is faster without tentative
// reads. The array is indexed by the hash of a batch's first key. An element is true if the latest batch with that hash
// wrote nothing.
type writeHints [1024]atomic.Bool

// wroteNothing returns the element of e.writeHints for a batch that begins with txn.
func (e *Engine) wroteNothing(txn *Txn) *atomic.Bool {
	if len(txn.Names) == 0 {
		return &e.writeHints[0]
	}
	return &e.writeHints[e.hash(&txn.Names[0])%uint64(len(e.writeHints))]
}

// confirmRefusal checks whether err, the result of an attempt, is a refusal that an outdated tentative read has caused.
// If so, it returns errUnconfirmed. If the check itself fails, it returns that error. Otherwise it returns err.
func (b *batch) confirmRefusal(err error) error {
	if !b.reads.tentative || !isRefusal(err) {
		return err
	}
	if invalid := b.validate(b.records.readSet()); invalid != errConflict {
		return cmp.Or(invalid, err)
	}
	return errUnconfirmed
}

// isRefusal reports whether err means that a request was refused because of its contents, and so had no effect.
func isRefusal(err error) bool {
	if mayFitAlone(err) {
		return true
	}
	isOutOfRange := errors.Is(err, wire.IDRange) || errors.Is(err, wire.DataRange) || errors.Is(err, wire.TimeoutRange)
	return !resend.NoResponse(err) && (isOutOfRange || errors.Is(err, wire.NotOK))
}
