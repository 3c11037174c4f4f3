package keyspace

import (
	"errors"
	"maps"
	"slices"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire/store"
)

// This file speeds up transactions that discover their keys one at a time, such as a script that deletes every member
// of a set. Each key would cost a round trip to the store. So after many reads, the transaction continues as a scouting
// run (runahead execution):
//
//  1. A scouting run sends no more reads. It treats each unread record as absent, and notes its name.
//     Test: TestScriptReadsKeysOneAtATime.
//  2. A scouting run is always rolled back, and its result is discarded. The noted records are then prefetched, and the
//     transaction runs again. Test: TestScriptReadsKeysOneAtATime.
//  3. The number of reads before the next scouting run doubles, so scouting adds only a logarithmic number of runs to a
//     transaction whose keys depend on the values that it reads. Test: TestScoutingAlongAChain.
//
// At a proxy 2 ms from the leader, a script that reads 1,000 keys takes 0.2 s with scouting. Without it, the script
// exceeds its time limit after 2.3 s.
//
// scoutpages.go does the same for the pages of large collections.

const (
	readsBeforeScouting = 64
	// A scouting run ends after scoutingLookups lookups, plus lookupsPerName for each name that it has noted. The limit
	// stops a transaction that loops until a record exists.
	scoutingLookups = 1024
	lookupsPerName  = 16
)

// errScouted ends a scouting run early.
var errScouted = errors.New("the scouting run has ended")

// A scout counts the reads of the running transaction. In a scouting run, which skips reads and is then rolled back, it
// notes the records and pages to prefetch.
type scout struct {
	readsLeft int // how many more reads the transaction may send before it starts scouting
	lookups   int
	// names maps each record that the scouting run lacks to whether its value is needed. It is nil in a normal run.
	names map[store.Name]bool
	pages pageScout
}

// runScouting runs t's transaction until a run completes without scouting, and returns that run's error.
func (b *batch) runScouting(t *Tx) error {
	// The transaction of a pipelined group only runs other transactions, which it cannot roll back.
	if b.store.inMemory || t.txn.group {
		return t.txn.Run(t)
	}
	reads, pageReads := readsBeforeScouting, pageReadsBeforeScouting
	for {
		s := &t.scout
		*s = scout{readsLeft: reads, pages: pageScout{readsLeft: pageReads}}
		b.scout = s
		err := t.txn.Run(t)
		b.scout = nil
		hasSkippedPages := s.pages.skipped != nil && !mutant.IgnoreSkippedPages
		if s.names == nil && !hasSkippedPages {
			return err
		}
		t.rollBack()
		if s.names != nil {
			reads *= 2
		}
		if err := b.prefetchScouted(s.names); err != nil {
			return err
		}
		err = b.readPages(slices.Collect(maps.Keys(s.pages.skipped)))
		if b.endsTransaction(err) {
			return err
		}
		// Each level of a tree takes one scouting run, so the limit stays low while scouting finds many pages.
		if err != nil || len(s.pages.skipped) < pageReads {
			pageReads *= 2
		}
	}
}

// prefetchScouted reads the records that a scouting run has noted in scout.names.
func (b *batch) prefetchScouted(noted map[store.Name]bool) error {
	for _, withValues := range [...]bool{false, true} {
		var names []store.Name
		for n, needsValue := range noted {
			if needsValue == withValues {
				names = append(names, n)
			}
		}
		if err := b.read(names, b.reads.mode(withValues)); b.endsTransaction(err) {
			return err
		}
	}
	return nil
}

// endsTransaction reports whether err, the result of prefetching after a scouting run, ends the transaction. After any
// other error, such as the memory limit, the next run reads the remaining data itself, if it needs them.
func (b *batch) endsTransaction(err error) bool { return b.failed != nil || err == budget.ErrBusy }

// skipRead reports whether the read of names must be skipped because the transaction is scouting. s may be nil.
func (s *scout) skipRead(names []store.Name, how store.How) bool {
	if s == nil || len(names) == 0 {
		return false
	}
	s.readsLeft--
	if s.readsLeft >= 0 {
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

// countLookup counts a lookup of an unread record or page in a scouting run. It returns errScouted if the run must end.
func (s *scout) countLookup() error {
	s.lookups++
	if s.lookups > scoutingLookups+lookupsPerName*(len(s.names)+len(s.pages.skipped)) {
		return errScouted
	}
	return nil
}
