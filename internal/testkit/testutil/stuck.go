package testutil

import (
	"net"
	"sync"
	"time"
)

// A StuckTLS acts as a TLS connection whose peer asks for new keys again and again, and takes no answer: Read waits for
// the peer, whatever its deadline, with a lock that Close needs. Only closing the socket beneath ends that.
type StuckTLS struct {
	net.Conn
	Stuck chan struct{} // closed when Read has the lock
	once  sync.Once
	mu    sync.Mutex
}

// NewStuckTLS makes one of the connection beneath.
func NewStuckTLS(nc net.Conn) *StuckTLS { return &StuckTLS{Conn: nc, Stuck: make(chan struct{})} }

// Read implements net.Conn.
func (c *StuckTLS) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.once.Do(func() { close(c.Stuck) })
	return c.Conn.Read(b)
}

// Close waits for Read.
func (c *StuckTLS) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Conn.Close()
}

// NetConn is the connection beneath.
func (c *StuckTLS) NetConn() net.Conn { return c.Conn }

// SetReadDeadline has no effect.
func (c *StuckTLS) SetReadDeadline(time.Time) error { return nil }

// SetDeadline has none on Read.
func (c *StuckTLS) SetDeadline(t time.Time) error { return c.SetWriteDeadline(t) }
