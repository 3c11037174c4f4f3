package serve

import (
	"errors"
	"os"
	"sync/atomic"
	"time"
)

// This file detects disconnects during a blocking request, such as BLPOP. While that request waits, the reading
// goroutine must not execute the requests behind it, but it must notice when the client disconnects. EOF becomes
// visible only after all earlier bytes have been read, so the goroutine buffers those bytes without parsing them.

// A watch is the state of a connection that is suspended by a blocking request.
type watch struct {
	// wanted is true if the protocol handler has asked, with Conn.Suspend, to stop parsing requests. Only the goroutine
	// that reads the connection accesses this field.
	wanted bool
	// reading is true while the suspended connection is being read to detect a disconnect. It is guarded by Conn.mu.
	reading    bool
	backlogged atomic.Bool // whether the read buffer filled up while the connection was suspended
	// interrupted is the channel that Conn.Suspend last returned, or nil once it is closed. Only the goroutine that
	// reads the connection accesses this field.
	interrupted chan struct{}
}

// Suspend stops the parsing of further requests until all requests in flight have their responses. The protocol handler
// (Session.Next) calls it when it starts a request that may block for a long time, such as BLPOP.
//
// Unlike [Conn.Drain], Suspend returns immediately, and the server still notices if the client disconnects. In that
// case the unparsed requests are dropped. The returned channel is closed when the request must stop waiting, because
// [Conn.Over] or [Conn.Backlogged] has become true.
func (c *Conn) Suspend() (interrupted <-chan struct{}) {
	c.watch.wanted, c.watch.interrupted = true, make(chan struct{})
	return c.watch.interrupted
}

// interrupt tells the blocking request, if there is one, to stop waiting.
func (w *watch) interrupt() {
	if w.interrupted != nil {
		close(w.interrupted)
		w.interrupted = nil
	}
}

// Over reports whether the client has closed its side of the connection, or the server has stopped reading from it.
func (c *Conn) Over() bool { return c.readDone.Load() || c.Gone() }

// Gone reports whether the client has closed its side of the connection, or the connection is lost.
func (c *Conn) Gone() bool {
	if c.gone.Load() {
		return true
	}
	// Ask the kernel too: the reading goroutine may not have been scheduled since the client closed the connection.
	socket, ok := c.nc.(interface{ PeerClosed() bool })
	return ok && socket.PeerClosed()
}

// Backlogged reports whether the read buffer has filled up while the connection is suspended by a blocking request. The
// server can no longer detect a disconnect then, so the blocking request must stop waiting.
func (c *Conn) Backlogged() bool { return c.watch.backlogged.Load() }

// watchClient buffers the client's input, without parsing it, until all requests in flight have their responses. It
// returns an error if the client disconnects or the connection fails.
func (c *Conn) watchClient() error {
	c.watch.wanted = false
	err := c.flush()
	for err == nil && c.keepWatching() {
		if err = c.readError(c.in.read(c)); errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil // This timeout is not an error: wakeWatcher uses a deadline to interrupt the read.
		}
	}
	c.mu.Lock()
	c.watch.reading = false
	c.mu.Unlock()
	c.setReadDeadline(time.Time{})
	switch {
	case err == errStopping: // During shutdown, the requests that have already arrived still get responses.
		c.readDone.Store(true)
	case err == errReadBufferLimit || errors.Is(err, errTooLong):
		c.watch.backlogged.Store(true)
		defer c.watch.backlogged.Store(false)
	case err != nil:
		return err
	}
	if err != nil {
		c.watch.interrupt()
	}
	c.Drain()
	c.in.arrival = time.Now() // The timeouts of the buffered requests start now.
	return nil
}

// keepWatching reports whether a suspended connection still has requests in flight, and so must still be read to detect
// a disconnect. It also clears the read deadline, so that the next read blocks until Conn.wakeWatcher interrupts it.
func (c *Conn) keepWatching() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setReadDeadline(time.Time{})
	c.watch.reading = c.calls.open > 0 && c.broken == nil
	return c.watch.reading
}

// wakeWatcher interrupts the blocked read in watchClient once the connection's last request has its response. The
// caller holds c.mu.
func (c *Conn) wakeWatcher() {
	if c.watch.reading && c.calls.open == 0 {
		c.nc.SetReadDeadline(longAgo)
	}
}
