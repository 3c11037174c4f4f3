package state

import (
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// If the fsync of a commit's meta page fails, new transactions see the commit all the same. bbolt then rebuilds its
// freelist from the new version of the file. That frees the pages that the commit has replaced, although older read
// transactions still need them, and the next commit overwrites those pages. The invariants are:
//
//  1. After such a failure, every stream and compaction has ended its read transaction before the next commit begins.
//     Tests: TestBackupDuringFailedCommit, TestCompactionDuringFailedCommit.
//  2. A commit that has failed earlier frees no such pages, and aborts nothing. So a full disk spares a running backup.
//     Tests: TestBackupDuringFailedCommit, TestCompactionDuringFailedCommit.
//  3. A read of single items is not aborted. It would have to outlast minRetryPause, and its checksums would then make
//     it fail rather than return a wrong value.

// tryCommit makes one attempt to write set to the state file. The caller must hold flushMu.
func (m *Machine) tryCommit(set *flushSet) error {
	before := newestTransaction(m.db)
	err := set.commit(m.db, m.path)
	if err != nil && newestTransaction(m.db) != before {
		m.abortReaders(fmt.Errorf("a write to the state file has failed while the file was being read: %w", err))
	}
	return err
}

// newestTransaction returns the ID of the last commit that readers of db see, or 0 if db is unreadable.
func newestTransaction(db *bbolt.DB) (id int) {
	_ = boltfile.View(db, func(tx *bbolt.Tx) error {
		id = tx.ID()
		return nil
	})
	return id
}

// abortReaders fails the streams and the compaction that are reading the state file, and waits until their read
// transactions have ended. The caller must hold flushMu.
func (m *Machine) abortReaders(cause error) {
	m.mu.RLock()
	streams, c := m.streams.reading(m.db), m.compacting
	m.mu.RUnlock()
	for _, s := range streams {
		s.abort(cause)
		<-s.done
	}
	if c != nil && c.from == m.db {
		c.abort(cause)
		c.awaitView() // The compaction itself cannot end before flushMu is released.
	}
}
