// Package clientsession numbers the writes of a process, so that the cluster can recognize a retried write and apply it
// only once. This is the client session technique of the Raft thesis, section 6.3.
package clientsession

import "sync"

// A Session assigns sequence numbers to writes and tracks which writes are still waiting for a result. It is safe for
// concurrent use. Create one with [New].
type Session struct {
	ID uint64 // identifies this client session to the cluster

	mu      sync.Mutex
	lowest  uint64 // the lowest pending sequence number, or the next number if no write is pending
	pending []bool // pending[i] is true while write number lowest+i waits for its result
}

// New returns a client session with the given ID. Its first sequence number is 1.
func New(id uint64) *Session { return &Session{ID: id, lowest: 1} }

// Begin returns the sequence number for a new write and marks the write as pending. The caller must later call End with
// that number.
func (s *Session) Begin() (number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, true)
	return s.lowest + uint64(len(s.pending)) - 1
}

// Lowest returns the lowest sequence number of a pending write, or the next number if no write is pending.
func (s *Session) Lowest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lowest
}

// End marks the write with the given sequence number as no longer pending.
func (s *Session) End(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending[number-s.lowest] = false
	n := 0
	for n < len(s.pending) && !s.pending[n] {
		n++
	}
	s.lowest += uint64(n)
	s.pending = s.pending[n:]
}
