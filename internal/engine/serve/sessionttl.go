package serve

import "time"

// NoteSessionTTL counts a session that a client adds with the given TTL; see symptom.ShortTTL.
func (s *Server) NoteSessionTTL(ttl time.Duration) {
	if s.symptoms != nil {
		s.symptoms.NoteSession(ttl)
	}
}
