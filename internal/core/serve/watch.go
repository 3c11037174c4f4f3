package serve

import (
	"errors"
	"os"
	"sync/atomic"
	"time"
)

// While a blocking request waits, the reader must not execute the requests behind it, but it has to notice when the
// client disconnects. The end of a stream becomes visible only after all earlier bytes were read, so the reader buffers
// those bytes without parsing them.

// A watch is the state of a connection that is suspended by a blocking request.
type watch struct {
	wanted     bool        // Suspend was called; used by the reading goroutine only
	reading    bool        // the reader is in watchClient; guarded by the connection's mu
	backlogged atomic.Bool // see Conn.Backlogged
}

// Suspend stops the parsing of further requests until all begun requests are answered. Unlike [Conn.Drain] it returns
// at once, and the connection is still watched for a disconnect. A session calls it from Next after it has begun a
// request that may block for long. If the client disconnects meanwhile, the requests behind that one are dropped.
func (c *Conn) Suspend() { c.watch.wanted = true }

// Over reports whether the client has closed its side of the connection, or the server no longer reads from it.
func (c *Conn) Over() bool {
	if c.readDone.Load() {
		return true
	}
	// Ask the kernel too: the reading goroutine may not have been scheduled since the client closed the connection.
	socket, ok := c.nc.(interface{ PeerClosed() bool })
	return ok && socket.PeerClosed()
}

// Backlogged reports whether the client of a suspended connection has sent more than can be buffered. A disconnect
// would go unnoticed from then on, so the blocking request must end.
func (c *Conn) Backlogged() bool { return c.watch.backlogged.Load() }

// watchClient buffers what the client sends until all begun requests are answered. It returns an error if the
// connection has ended.
func (c *Conn) watchClient() error {
	c.watch.wanted = false
	err := c.flush()
	for err == nil && c.keepWatching() {
		if err = c.readError(c.in.read(c)); errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil // woken by wakeWatcher
		}
	}
	c.mu.Lock()
	c.watch.reading = false
	c.mu.Unlock()
	c.setReadDeadline(time.Time{})
	switch {
	case err == errStopping: // The requests that have arrived are still answered.
		c.readDone.Store(true)
	case err == errReadBufferLimit || errors.Is(err, errTooLong):
		c.watch.backlogged.Store(true)
		defer c.watch.backlogged.Store(false)
	case err != nil:
		return err
	}
	c.Drain()
	c.in.arrival = time.Now() // The timeouts of the buffered requests start now.
	return nil
}

// keepWatching prepares a read that wakeWatcher can interrupt. It reports false if no request is open any more.
func (c *Conn) keepWatching() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setReadDeadline(time.Time{})
	c.watch.reading = c.calls.open > 0 && c.broken == nil
	return c.watch.reading
}

// wakeWatcher interrupts the read of watchClient once the last open request is answered. The caller holds mu.
func (c *Conn) wakeWatcher() {
	if c.watch.reading && c.calls.open == 0 {
		c.nc.SetReadDeadline(time.Unix(1, 0))
	}
}
