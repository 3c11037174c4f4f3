package sealer

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// Resealing, so that old key rings can be dropped
//
// Sealed (encrypted) data stays under the key ring that sealed it. Sessions expire within a week, but a record may live
// forever. So the leader reseals records that use a ring other than the current one, or that are still plaintext from
// before sealing was enabled.
//
//  1. Each record is rewritten through the Raft log with a compare-and-swap, so concurrent updates are never lost.
//  2. The record keeps its version and expiry, so clients notice nothing.
//  3. Resealing pauses while a member is unreachable or lacks the current ring, because that member's clients could not
//     read the records.

const (
	// resealPause is the minimum pause between two groups of records during re-encryption. If a group took longer than
	// that, the pause is as long as the group took. Clients thus get at least half of the disk's time.
	resealPause = 50 * time.Millisecond
	// resealRetry is the delay before the next pass when some records could not be re-encrypted.
	resealRetry = time.Minute
)

// resealLoop calls ResealAll periodically while this node is the leader, until the replica stops.
func (s *Sealer) resealLoop(n *replica.Replica) {
	var next time.Time
	for range wait.Ticks(n.Context, s.Tick) {
		if n.Leads() && time.Now().After(next) && !s.ResealAll(n) {
			next = time.Now().Add(resealRetry)
		}
	}
}

// ResealAll makes one pass over all records on the leader, and re-encrypts any that do not use the current key ring. It
// returns false if some records could not be re-encrypted.
func (s *Sealer) ResealAll(n *replica.Replica) bool {
	var failed atomic.Bool
	for from := uint64(0); n.Leads(); {
		d := s.decided.Load()
		if d == nil || d.common == nil {
			break
		}
		began := time.Now()
		var records []state.Name
		records, from = n.State.NotSealedWith(*d.common, s.mayGrow(n), from)
		var wg sync.WaitGroup
		for _, name := range records {
			wg.Go(func() {
				if errors.Is(s.Reseal(n.Context, name), wire.Disconnected) {
					failed.Store(true)
				}
			})
		}
		wg.Wait()
		if from == 0 {
			break
		}
		if len(records) > 0 && !wait.For(n.Context, max(resealPause, time.Since(began))) {
			break
		}
	}
	return !failed.Load()
}

// mayGrow reports whether the data would still fit in MaxBytes after all plaintext records are encrypted. Encryption
// makes each record larger, and exceeding MaxBytes would cause evictions.
func (s *Sealer) mayGrow(n *replica.Replica) bool {
	need, most := n.State.SealedRecords(), uint64(s.MaxBytes)
	if most == 0 || need <= most {
		return true
	}
	s.warnNoSpace.Do(func() {
		s.Logger.Warn("records stay in plaintext: sealing them would exceed the size limit and cause evictions",
			"bytes", bytesize.Format(int64(need)), "limit", bytesize.Format(s.MaxBytes))
	})
	return false
}
