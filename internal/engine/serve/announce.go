package serve

import "context"

// An Announcer is a [Session] whose client can subscribe to a notice that the server is about to shut down.
type Announcer interface {
	// Announcement returns the shutdown notice for the client, or nil if the client has not subscribed. It may be
	// called from any goroutine.
	Announcement() Answer
}

// Announce sends a shutdown notice to the clients that have subscribed to one. It returns when those clients have
// closed their connections, or when ctx is done. The server keeps serving requests; call Shutdown next.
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
		c.Notify(a)
	}
	for c := range announcements {
		select {
		case <-c.closed:
		case <-ctx.Done():
			return
		}
	}
}

// Notify sends a, which responds to no open request, without waiting for the client. Any goroutine may call it. It is
// for rare notices, because they are not subject to backpressure.
func (c *Conn) Notify(a Answer) {
	c.mu.Lock()
	if c.broken == nil {
		c.encode(c.out.bufferFor(0), a, 0, 0)
	}
	c.mu.Unlock()
	c.flushSoon(false)
}
