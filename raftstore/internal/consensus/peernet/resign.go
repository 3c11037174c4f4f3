package peernet

import "time"

// A resignation records that this node has given up the leadership of a term.
type resignation struct {
	term         uint64
	abstainUntil time.Time
}

// Resign stops this node's heartbeats and entries of term, so that its lease expires and the other voters elect a
// leader. For the duration abstain, it also stops this node's pre-vote requests: with the longest log, this node would
// otherwise be likely to win again. Resign only drops messages, which Raft tolerates at any time.
func (t *Transport) Resign(term uint64, abstain time.Duration) {
	t.resigned.Store(&resignation{term, time.Now().Add(abstain)})
}

func (t *Transport) hasResigned(term uint64) bool {
	r := t.resigned.Load()
	return r != nil && r.term == term
}

func (t *Transport) abstains() bool {
	r := t.resigned.Load()
	return r != nil && time.Now().Before(r.abstainUntil)
}
