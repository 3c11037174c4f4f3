// Package clientsession numbers the writes of a process, so that one that is asked for again is recognized (Raft
// thesis, section 6.3).
package clientsession

import "sync"

// A Session gives writes their numbers, and knows which of them still wait for a result. Any number of goroutines may
// use it. Make one with [New].
type Session struct {
	ID uint64 // as the cluster knows it

	mu      sync.Mutex
	lowest  uint64 // that waits, or the next number when none does
	pending []bool // from lowest on
}

// New returns a session that has given no number yet.
func New(id uint64) *Session { return &Session{ID: id, lowest: 1} }

// Begin gives a write its number. The caller ends it.
func (s *Session) Begin() (number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, true)
	return s.lowest + uint64(len(s.pending)) - 1
}

// Lowest is the lowest number that still waits for a result, or the next one.
func (s *Session) Lowest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lowest
}

// End says that nobody waits for a write's result any more.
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
