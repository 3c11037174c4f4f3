package serve

import (
	"fmt"
	"net"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/monitoring/hot"
)

// Callers calls add for each open connection that has received requests, with the client's name and the number of
// requests. A client with several connections is reported once per connection.
func (s *Server) Callers(add func(caller string, requests uint64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if n := c.requestCount.Load(); n > 0 {
			if c.caller == "" { // cache the name, because finding it may need a system call
				c.caller = clientName(c.nc)
			}
			add(c.caller, n)
		}
	}
}

// DescribeClient names the client of c for an operator, as in "web1 at 10.0.1.1".
func (c *Conn) DescribeClient() string { return describeClient(c.Client().Name(), c.nc) }

// clientName identifies the client of nc: by IP address for TCP, and by process and user ID for a Unix socket.
func clientName(nc net.Conn) string {
	if at, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return at.IP.String()
	}
	if pid, uid, ok := rawconn.PeerProcess(nc); ok {
		return fmt.Sprintf("process %d of user %d", pid, uid)
	}
	return "a local process"
}

// RequestCount returns the number of requests that c has received. Any goroutine may call it.
func (c *Conn) RequestCount() uint64 { return c.requestCount.Load() }

// CountRequests adds n requests for data to the total of the client's name. counter is the store's, and may be nil.
func (c *Conn) CountRequests(counter *hot.Counter, n int) {
	if client := c.Client(); client != nil {
		client.CountRequests(n)
	} else if counter != nil && counter.AtProxy {
		counter.Unnamed.Add(uint64(n))
	}
}

// Sender returns the client of c as the source of a request that counter samples.
func (c *Conn) Sender(counter *hot.Counter) hot.Sender {
	from := hot.Sender{Application: c.Client().Name()}
	if !counter.AtProxy { // A proxy reports only names, and a description may need a system call.
		from.Client = c.DescribeClient()
	}
	return from
}
