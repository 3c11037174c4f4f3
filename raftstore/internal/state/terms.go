package state

import (
	"errors"
	"fmt"
	"slices"
)

// This file detects snapshots from a diverged history. A snapshot hides the log entries that it replaces, so the state
// records the first entry of each recent term, and a machine refuses a snapshot whose list contradicts its own. A node
// that restarts must be elected again. Two histories that diverge at a rollback therefore differ in the first entry of
// some term, even if they use the same term numbers.

// ErrOtherHistory is returned by Check for a snapshot that lacks a log entry that this machine has applied.
var ErrOtherHistory = errors.New("the received snapshot lacks a log entry that this node has applied")

// termsKey is the key of the termStarts in the meta bucket.
var termsKey = []byte("terms")

// keptTerms is the number of recent Raft terms whose first entry the state records.
const keptTerms = 256

// A termStart identifies the first command entry of a Raft term, and holds the hash of all applied entries up to that
// one. Entries applied before the cluster began to keep that hash are ignored.
type termStart struct{ term, index, hash uint64 }

// termStarts lists the first log entry of each recent Raft term, oldest first.
type termStarts []termStart

// noteTerm records the log entry just applied if it is the first entry of its term.
func (m *Machine) noteTerm(index, term uint64) {
	list := m.c.terms
	if len(list) == 0 || list[len(list)-1].term != term {
		m.c.terms = append(list[max(0, len(list)+1-keptTerms):], termStart{term, index, m.c.hash})
		m.dirty.terms = true
	}
}

func (ts termStarts) encode() (b []byte) {
	for _, t := range ts {
		b = appendIntegers(b, t.term, t.index, t.hash)
	}
	return b
}

func (ts *termStarts) decode(b []byte) error {
	const size = 3 * 8
	if len(b) > keptTerms*size {
		return malformed(termsKey)
	}
	for one := range slices.Chunk(b, size) {
		var t termStart
		if err := parseIntegers(termsKey, one, &t.term, &t.index, &t.hash); err != nil {
			return err
		}
		*ts = append(*ts, t)
	}
	return nil
}

// checkHistory returns an error wrapping ErrOtherHistory if the received snapshot provably comes from a different log
// history than this machine's state.
func (m *Machine) checkHistory(received *contents) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if len(m.c.terms) == 0 || len(received.terms) == 0 {
		return nil
	}
	own := m.c.terms[len(m.c.terms)-1]
	// No comparison is possible if this machine's last term began outside the range that the snapshot's term list
	// covers.
	if own.index < received.terms[0].index || own.index > received.applied {
		return nil
	}
	i := slices.Index(received.terms, own)
	// The log histories differ if the snapshot disagrees about the first entry of this machine's last term. They also
	// differ if the snapshot's next term begins at an index that this machine has already applied.
	if i < 0 || i+1 < len(received.terms) && own.term == m.c.appliedTerm && received.terms[i+1].index <= m.c.applied {
		return fmt.Errorf("%w: entry %d of term %d", ErrOtherHistory, m.c.applied, m.c.appliedTerm)
	}
	return nil
}
