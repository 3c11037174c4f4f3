package keyspace

import (
	"strings"
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file saves the reads of keys that a script probes but rarely finds, such as "job:17:dependencies". Each such
// read is a round trip that the script must wait for. Like a branch predictor, the engine counts how often keys of the
// same shape were absent, and after many absences it guesses that the next key is absent too.
//
// A guess is a tentative read, and is safe for the same reasons (tentative.go). After a wrong guess, the batch is
// retried with real reads, which reset the count. With guesses, a BullMQ job takes 0.83 of the CPU time at the
// leader, and 0.87 at the proxies.

// absencesBeforeGuess is how many keys of one shape must be absent in a row before the engine guesses. It limits the
// share of the commits that wrong guesses can waste.
const absencesBeforeGuess = 32

// absences counts consecutive absent keys. It is indexed by a hash of their shape.
type absences [1024]atomic.Uint32

// of returns the counter for the keys that have the shape of n. The shape is the database and the part of the key after
// its last colon, without digits. Reads with and without values are counted apart, as they come from different
// commands.
func (a *absences) of(n store.Name, how store.How) *atomic.Uint32 {
	h := uint32(n.DB)<<8 | uint32(how&store.Values)
	for _, c := range []byte(n.Key[strings.LastIndexByte(n.Key, ':')+1:]) {
		if c < '0' || c > '9' {
			h = 31*h + uint32(c)
		}
	}
	return &a[h%uint32(len(a))]
}

// guessAbsent reports whether a running transaction may skip the read of names, because all are probably absent. If
// so, it adds them to the batch as absent records.
func (b *batch) guessAbsent(names []store.Name, how store.How) bool {
	if b.scout == nil || how&store.Tentative == 0 || len(names) == 0 || !b.supports(transactions) {
		return false
	}
	for _, n := range names {
		if b.e.absences.of(n, how).Load() < absencesBeforeGuess || b.entry(n).known || store.IsOwn([]byte(n.Key)) {
			return false
		}
	}
	for _, n := range names {
		b.recordRead(b.entry(n), &wire.Record{}, true)
	}
	b.tentative = b.tentative || !mutant.TrustGuesses
	return true
}

// countAbsence updates the counter for the record n, which the store has just returned as r. It counts only the keys
// that a running transaction has not declared.
func (b *batch) countAbsence(n store.Name, how store.How, r *wire.Record) {
	if b.scout == nil {
		return
	}
	if count := b.e.absences.of(n, how); r.Version != 0 {
		count.Store(0)
	} else if count.Load() < absencesBeforeGuess {
		count.Add(1)
	}
}
