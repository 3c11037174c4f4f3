package sealer

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// When an old ring can be dropped
//
// What is sealed stays under the ring that has sealed it. Sessions expire, within a week. A record may stay for ever.
// So the leader seals records anew that are under another ring than the one that seals now, or in the clear from before
// sealing was turned on. That goes through the log, on the condition that the record is as it was read. The record
// keeps its version and its expiry, so that no client notices.
//
// This waits while a member does not answer, or lacks the ring that seals: its clients could not read the records.

const (
	// resealPause is the least pause after some records were sealed anew at once. The pause is as long as that took, or
	// longer: so half of a disk is left to clients.
	resealPause = 50 * time.Millisecond
	// resealRetry is the time until the next attempt when some records could not be sealed anew.
	resealRetry = time.Minute
)

// resealLoop has a leader seal anew what is not sealed with the present ring.
func (s *Sealer) resealLoop(n *replica.Replica) {
	var next time.Time
	for range wait.Ticks(n.Context, s.Tick) {
		if n.Leads() && time.Now().After(next) && !s.ResealAll(n) {
			next = time.Now().Add(resealRetry)
		}
	}
}

// ResealAll has a leader go over all records once. It returns false if some could not be sealed anew.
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
		if from == 0 || len(records) > 0 && !wait.For(n.Context, max(resealPause, time.Since(began))) {
			break
		}
	}
	return !failed.Load()
}

// mayGrow tells whether all records have room when those in the clear are sealed, which makes each larger. Otherwise
// some would be evicted.
func (s *Sealer) mayGrow(n *replica.Replica) bool {
	need, most := n.State.SealedRecords(), uint64(s.MaxBytes)
	if most == 0 || need <= most {
		return true
	}
	s.warnNoSpace.Do(func() {
		s.Logger.Warn("records stay in the clear: sealed, they would have no room, and some would be dropped",
			"bytes", bytesize.Format(int64(need)), "limit", bytesize.Format(s.MaxBytes))
	})
	return false
}
