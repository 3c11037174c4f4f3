package testutil

import (
	"net"
	"sync"
	"time"
)

// A StuckTLS imitates a TLS connection that is stuck inside Read. In crypto/tls, this happens if the peer keeps
// requesting key updates but never reads the responses. Read then ignores its deadline and holds a lock that Close
// needs. Only closing the underlying socket unblocks Read.
type StuckTLS struct {
	net.Conn
	Stuck chan struct{} // closed once Read holds the lock
	once  sync.Once
	mu    sync.Mutex
}

// NewStuckTLS returns a StuckTLS that wraps nc.
func NewStuckTLS(nc net.Conn) *StuckTLS { return &StuckTLS{Conn: nc, Stuck: make(chan struct{})} }

// Read implements net.Conn.
func (c *StuckTLS) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.once.Do(func() { close(c.Stuck) })
	return c.Conn.Read(b)
}

// Close blocks until any Read in progress has returned, and then closes the underlying connection.
func (c *StuckTLS) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *StuckTLS) NetConn() net.Conn { return c.Conn }

// SetReadDeadline does nothing, because a stuck Read ignores its deadline.
func (c *StuckTLS) SetReadDeadline(time.Time) error { return nil }

// SetDeadline sets only the write deadline.
func (c *StuckTLS) SetDeadline(t time.Time) error { return c.SetWriteDeadline(t) }
