package state

import (
	"errors"
	"fmt"
	"slices"
)

// This file detects a snapshot that comes from a different log history, as can happen after nodes were rolled back to
// older data. The log entries behind a snapshot are gone and cannot be compared. So the state keeps a list with the
// first entry of each recent term, and a machine refuses a snapshot whose list contradicts its own.
//
// That is enough, because a rollback restarts the nodes, and so starts a new term. The two histories then differ in the
// first entry of some term, even if they use the same term numbers.

// ErrOtherHistory is returned by Check for a snapshot that lacks a log entry that this machine has applied.
var ErrOtherHistory = errors.New("the received snapshot lacks a log entry that this node has applied")

// termsKey is the key of the termStarts in the meta bucket.
var termsKey = []byte("terms")

// keptTerms is the number of recent Raft terms whose first entry the state records.
const keptTerms = 256

// A termStart describes the first log entry that the state machine applied in a Raft term. Its hash covers all entries
// applied up to and including that entry, counted from when the cluster began hashing entries.
type termStart struct{ term, index, hash uint64 }

// termStarts lists the first log entry of each recent Raft term, oldest first.
type termStarts []termStart

// noteTerm records the log entry just applied if it is the first entry of its term.
func (m *Machine) noteTerm(index, term uint64) {
	list := m.c.terms
	if len(list) == 0 || list[len(list)-1].term != term {
		m.c.terms = append(list[max(0, len(list)+1-keptTerms):], termStart{term, index, m.c.hash})
		m.backlog.dirty.terms = true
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
	// The check compares where this machine's newest term began. That is impossible if it began before the oldest term
	// that the snapshot remembers, or after the snapshot's end.
	if own.index < received.terms[0].index || own.index > received.applied {
		return nil
	}
	i := slices.Index(received.terms, own)
	// The log histories differ if the snapshot disagrees about the first entry of this machine's newest term. They also
	// differ if that term ends earlier in the snapshot than on this machine.
	hasLaterTerm := i+1 < len(received.terms)
	endsEarlier := hasLaterTerm && own.term == m.c.appliedTerm && received.terms[i+1].index <= m.c.applied
	if i < 0 || endsEarlier {
		return fmt.Errorf("%w: entry %d of term %d", ErrOtherHistory, m.c.applied, m.c.appliedTerm)
	}
	return nil
}
