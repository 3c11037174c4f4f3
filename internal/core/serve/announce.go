package serve

import "context"

// An Announcer is a [Session] whose client may have asked to be told when the server is about to stop.
type Announcer interface {
	// Announcement is what to tell the client, nil if it has not asked. Any goroutine may call it.
	Announcement() Answer
}

// Announce tells the clients that have asked for it that the server is about to stop. It returns when they have closed
// their connections, or ctx is done. Requests are served as before: Shutdown is the next step.
func (s *Server) Announce(ctx context.Context) {
	announcements := make(map[*Conn]Answer)
	s.mu.Lock()
	for c := range s.conns {
		if a, ok := c.session.(Announcer); ok {
			if answer := a.Announcement(); answer != nil {
				announcements[c] = answer
			}
		}
	}
	s.mu.Unlock()
	for c, a := range announcements {
		c.mu.Lock()
		if c.broken == nil {
			c.encode(c.out.bufferFor(0), a, 0, 0)
		}
		c.mu.Unlock()
		c.flushSoon(false)
	}
	for c := range announcements {
		select {
		case <-c.closed:
		case <-ctx.Done():
			return
		}
	}
}
