package serve

import (
	"fmt"
	"net"

	"github.com/distcache/distcache/internal/base/rawconn"
)

// Callers tells how many requests have come on each connection that is open, and from whom. Those of one caller may be
// told in parts.
func (s *Server) Callers(add func(caller string, requests uint64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if n := c.requestCount.Load(); n > 0 {
			if c.caller == "" { // once: it may take a system call
				c.caller = clientName(c.nc)
			}
			add(c.caller, n)
		}
	}
}

// caller names a machine by its address, and at the other end of a unix socket the process.
func clientName(nc net.Conn) string {
	if at, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return at.IP.String()
	}
	if pid, uid, ok := rawconn.PeerProcess(nc); ok {
		return fmt.Sprintf("process %d of user %d", pid, uid)
	}
	return "a local process"
}
