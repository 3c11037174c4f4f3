package keyspace

import (
	"errors"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire/store"
)

// This file speeds up transactions that discover their keys one at a time, such as a script that deletes every member
// of a set. Each key would cost a round trip to the store. So after many reads, the transaction continues as a scouting
// run (runahead execution):
//
//  1. A scouting run sends no more reads. It treats each unread record as absent, and notes its name.
//  2. A scouting run is always rolled back, and its result is discarded. The noted records are then prefetched, and the
//     transaction runs again.
//  3. The number of reads before the next scouting run doubles, so scouting adds only a logarithmic number of runs to a
//     transaction whose keys depend on the values that it reads.
//
// At a proxy 2 ms from the leader, a script that reads 1,000 keys takes 0.2 s with scouting. Without it, the script
// exceeds its time limit after 2.3 s.

const (
	readsBeforeScouting = 64
	// A scouting run ends after scoutingLookups lookups, plus lookupsPerName for each name that it has noted. The limit
	// stops a transaction that loops until a record exists.
	scoutingLookups = 1024
	lookupsPerName  = 16
)

// errScouted ends a scouting run early.
var errScouted = errors.New("the scouting run has ended")

// A scout holds the scouting state of the running transaction.
type scout struct {
	readsLeft int // how many more reads the transaction may send before it starts scouting
	lookups   int
	// names maps each record that the scouting run lacks to whether its value is needed. It is nil in a normal run.
	names map[store.Name]bool
}

// runScouting runs t's transaction until a run completes without scouting, and returns that run's error.
func (b *batch) runScouting(t *Tx) error {
	// The transaction of a pipelined group only runs other transactions, which it cannot roll back.
	if b.store.inMemory || t.txn.group {
		return t.txn.Run(t)
	}
	for limit := readsBeforeScouting; ; limit *= 2 {
		s := &t.scout
		*s, b.scout = scout{readsLeft: limit}, s
		err := t.txn.Run(t)
		if b.scout = nil; s.names == nil {
			return err
		}
		t.rollBack()
		var names [2][]store.Name // the records whose values are not needed, and the others
		for n, value := range s.names {
			if value {
				names[1] = append(names[1], n)
			} else {
				names[0] = append(names[0], n)
			}
		}
		for i, values := range [...]bool{false, true} {
			// At the memory limit, the next run reads the remaining records itself, if it needs them.
			if err := b.read(names[i], b.readMode(values)); b.failed != nil || err == budget.ErrBusy {
				return err
			}
		}
	}
}

// skipRead reports whether the read of names must be skipped because the transaction is scouting. s may be nil.
func (s *scout) skipRead(names []store.Name, how store.How) bool {
	if s == nil || len(names) == 0 {
		return false
	}
	if s.readsLeft--; s.readsLeft >= 0 {
		return false
	}
	if s.names == nil {
		s.names = make(map[store.Name]bool)
	}
	for _, n := range names {
		s.names[n] = s.names[n] || how&store.Values != 0
	}
	return true
}

// isScouting reports whether the current run is a scouting run. s may be nil.
func (s *scout) isScouting() bool { return s != nil && s.names != nil }

// countLookup counts a lookup of an unread record in a scouting run. It returns errScouted if the run must end.
func (s *scout) countLookup() error {
	if s.lookups++; s.lookups > scoutingLookups+lookupsPerName*len(s.names) {
		return errScouted
	}
	return nil
}
