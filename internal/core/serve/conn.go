package serve

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// lingerTime is how long a connection that is closed under its peer is still read, and what comes thrown away.
// Otherwise the peer could get a reset before it has read its last answers.
const lingerTime = 250 * time.Millisecond

// yieldInterval is how many messages of a connection are taken before other goroutines have a turn. The scheduler takes
// the processor from a goroutine that never waits only after 10 ms: among hundreds of connections that flood the
// server, each would be served only every few seconds.
const yieldInterval = 64

var (
	errStopping          = errors.New("server is stopping")
	errIdle              = errors.New("idle")
	errStalled           = errors.New("message not finished in time")
	errTruncated         = errors.New("connection ended within a message")
	errTooLong           = errors.New("message is over its largest size")
	errReadBufferLimit   = errors.New("message not finished, and too many others wait to be")
	errSlow              = errors.New("answers not taken in time")
	errOutputBufferLimit = errors.New("answers not taken, and too many wait")
	errAborted           = errors.New("connection closed by the server")
	errHandshakeEvicted  = errors.New("not finished, and too many others wait to be")
)

// A protocolError is an error of a Session: the peer broke the protocol.
type protocolError struct{ error }

func (e protocolError) Unwrap() error { return e.error }

// A Session reads one connection's requests. One goroutine at a time calls its methods. Next may hold that goroutine up
// only by [Conn.Drain], or by a request that it answers at once.
type Session interface {
	// Next takes one request off b, and answers or begins it. b is what has arrived and has not been taken. Next
	// returns the length of the request, 0 when not all of it has arrived. Next should find what is wrong with a
	// request as soon as its bytes are there. It should look at little of a request that is not whole, as it is called
	// again whenever more arrives. An error says that the peer broke the protocol; the connection is closed when the
	// answers that are due have been written. io.EOF closes the connection in the same way, but is not logged. A Next
	// that fails has begun nothing, and may be called again. b is lent, but may be written to.
	Next(b []byte) (taken int, err error)
}

// An Ender is a [Session] that hears when its connection has ended. Requests may still be under way.
type Ender interface {
	// Ended is called once, and Next is not called any more.
	Ended()
}

// A Conn is a client's connection. The goroutine in run reads. The fields under mu are shared with the goroutines that
// carry out the connection's requests.
type Conn struct {
	s            *Server
	nc           net.Conn
	session      Session
	in           inbox             // used by the reading goroutine only
	shared       bool              // workers have used this connection, so mu is needed; used by the reading goroutine only
	multiplexed  bool              // see ForMany; used by the reading goroutine only
	batches      [BatchKinds]batch // requests that are not begun yet; used by the reading goroutine only
	leader       *Call             // a request delayed by Call.Leads; used by the reading goroutine only
	closed       chan struct{}     // closed when the connection has ended
	readDone     atomic.Bool       // no more requests will be read
	failing      atomic.Bool       // requests fail until the buffered input is used up; see Call.FailFollowers
	requestCount atomic.Uint64     // requests
	caller       string            // for Callers, under the server's lock

	mu       sync.Mutex
	progress sync.Cond // the reader waits here until calls or out shrink
	calls    calls
	out      outbox
	writer   rawconn.Writer
	watch    watch
	broken   error // why no more can be written; nil while more can
}

// ForMany says that the connection has the requests of many clients, as a proxy's has: slow ones must not hold up the
// others. So it may have a sixteenth of the requests of the whole server, and not more: a Raft follower has room for a
// quarter of them on its way to the leader, and reads need that too. A session calls it from Next.
func (c *Conn) ForMany() { c.multiplexed = true }

// Addrs are the client's address and the one that it has connected to.
func (c *Conn) Addrs() (client, own net.Addr) { return c.nc.RemoteAddr(), c.nc.LocalAddr() }

// Arrival is when the request that Next is given arrived.
func (c *Conn) Arrival() time.Time { return c.in.arrival }

// deadline is when the request that Next is given has to be answered. RequestTimeout counts from the arrival, or from
// when an earlier request finished, if that is later. The caller holds mu if others use the connection.
func (c *Conn) deadline() time.Time {
	from := c.in.arrival
	if c.calls.lastProgress.After(from) {
		from = c.calls.lastProgress
	}
	return from.Add(c.s.cfg.RequestTimeout)
}

// NewContext makes the context of a request that the session carries out in Next. Cancel must be called on it.
func (c *Conn) NewContext() *Context {
	if c.shared {
		c.mu.Lock()
		defer c.mu.Unlock()
	}
	return &Context{deadline: c.deadline()}
}

// run serves the connection until it ends.
func (c *Conn) run() {
	defer c.s.removeConn(c)
	defer c.nc.Close()
	err := c.handshake()
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET): // a look at whether the port is open
		c.s.cfg.Logger.Debug("connection lost", "remote", remoteName(c.nc), "error", err)
		return
	case err != nil:
		c.s.counters.broken.Add(1)
		c.s.badPeerLog.Warn("connection closed: handshake failed", "remote", remoteName(c.nc), "error", tlsconf.Explain(err))
		return
	}
	err = c.serve()
	c.startPending()
	c.in.release(c)
	c.finish(err)
}

// A handshaker is a TLS connection.
type handshaker interface {
	HandshakeContext(context.Context) error
}

// handshake does the handshake of a TLS connection, within MessageTimeout.
func (c *Conn) handshake() error {
	t, ok := c.nc.(handshaker)
	if !ok {
		return nil
	}
	defer c.s.handshakeDone(c)
	ctx, cancel := context.WithTimeout(context.Background(), c.s.cfg.MessageTimeout)
	defer cancel()
	err := t.HandshakeContext(ctx)
	if errors.Is(err, net.ErrClosed) && !c.s.stopping.Load() {
		return errHandshakeEvicted
	}
	return err
}

// serve reads requests and has them carried out. It returns why the connection can't be read further.
func (c *Conn) serve() error {
	for turn := 1; ; turn++ {
		if c.shared {
			if err := c.awaitCapacity(); err != nil {
				return err
			}
		}
		took, err := c.parseNext()
		if err != nil {
			return err
		}
		switch {
		case !took:
			err = c.read()
		case c.watch.wanted:
			err = c.watchClient()
		}
		if err != nil {
			return err
		}
		if turn%yieldInterval == 0 {
			runtime.Gosched()
		}
	}
}

// take has the session take one request off what has arrived. The result is false if there is none.
func (c *Conn) parseNext() (bool, error) {
	b := c.in.bytes()
	if len(b) == 0 {
		return false, nil
	}
	n, err := c.session.Next(b)
	if err != nil {
		if err != io.EOF {
			err = protocolError{err}
		}
		return false, err
	}
	if n == 0 {
		return false, nil
	}
	c.in.from += n
	c.in.shrink(c)
	c.requestCount.Add(1)
	if c.in.unfinished {
		c.in.unfinished = false
		c.setReadDeadline(time.Time{})
	}
	return true, nil
}

// read writes the answers that are due, and waits until more has arrived.
func (c *Conn) read() error {
	if c.leader != nil && c.in.readRest(c) {
		return nil // The rest of a long pipeline can still join its first request.
	}
	c.startLeader()
	if err := c.flush(); err != nil {
		return err
	}
	if len(c.in.bytes()) == 0 {
		err := c.awaitMessage()
		c.failing.Store(false)
		return err
	}
	if !c.in.unfinished {
		c.in.unfinished, c.in.timeLeft = true, c.s.cfg.MessageTimeout
	}
	began := time.Now()
	c.setReadDeadline(began.Add(c.in.timeLeft))
	err := c.readError(c.in.read(c))
	c.in.timeLeft -= time.Since(began)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errStalled
	case err == io.EOF:
		return protocolError{errTruncated}
	default:
		return err
	}
}

// await waits until another message begins.
func (c *Conn) awaitMessage() error {
	idle := c.s.cfg.IdleTimeout
	if idle == 0 {
		return c.readError(c.in.read(c))
	}
	for until := time.Now().Add(idle); ; {
		c.setReadDeadline(until)
		err := c.readError(c.in.read(c))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		c.mu.Lock()
		busy, answered := c.hasPendingResponses(), c.out.lastResponse
		c.mu.Unlock()
		switch now := time.Now(); {
		case busy:
			until = now.Add(idle)
		case answered.Add(idle).After(now):
			until = answered.Add(idle)
		default:
			return errIdle
		}
	}
}

// awaitCapacity waits while the connection has as many open requests as it may have, or holds too much memory for them and
// for answers. With Ordered, that may be the client's pause, which does not count as the time of what it has sent.
func (c *Conn) awaitCapacity() error {
	paused := false
	err := c.awaitUntil(func() bool {
		may := c.canBufferOutput()
		paused = paused || !may
		return may && c.calls.open < c.maxOpenRequests() && (c.calls.held <= c.maxHeldBytes() || c.calls.open == 0)
	})
	if paused && c.s.cfg.Ordered {
		c.in.arrival = time.Now()
	}
	return err
}

// minOpenRequests is how many requests a connection may have open when others have opened very many.
const minOpenRequests = 4

// maxOpenRequests is how many requests the connection may have open. With many answers untaken there are none more, unless the
// answers come in order: then the client may send all its requests before it reads an answer, and when half of what the
// server may have is open, the other half is for all connections alike. The caller holds mu.
func (c *Conn) maxOpenRequests() int {
	l := &c.s.cfg.Limits
	switch open := c.s.counters.inFlight.Load(); {
	case !c.s.cfg.Ordered && c.out.size > 2*maxConnBuffer: // more than the one large value that may wait
		return 0
	case c.multiplexed && open < int64(l.MaxRequests/8): // the rest is for everybody
		return max(l.MaxInFlight, l.MaxRequests/16)
	case c.s.cfg.Ordered && open >= int64(l.MaxRequests/2): // which may wait until their clients take answers
		return min(l.MaxInFlight, max(minOpenRequests, l.MaxRequests/2/l.MaxConns))
	default:
		return l.MaxInFlight
	}
}

// canBufferOutput tells whether the connection may have more answers that its client has not taken. The caller holds mu.
func (c *Conn) canBufferOutput() bool {
	return !c.s.overSoftLimit() && c.out.paid == 0 || c.out.size <= c.s.fairShare(c.s.softOutputLimit())
}

// Drain waits until all requests that have been begun are answered. A session calls it from Next, before a request that
// must see the effects of all requests before, whatever their keys.
func (c *Conn) Drain() {
	_ = c.awaitUntil(func() bool { return c.calls.open == 0 }) // the next read or write finds a broken connection
}

// awaitUntil writes, or waits for the goroutine that writes, until ok is true or the connection is broken. It calls ok
// with the lock held.
func (c *Conn) awaitUntil(ok func() bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.broken == nil && !ok() {
		c.startPending()
		if c.out.buf != nil && !c.writer.Busy() {
			c.flushLocked()
			continue
		}
		c.progress.Wait()
	}
	return c.broken
}

// maxHeldBytes is how many bytes of requests the connection may hold before it is no longer read.
func (c *Conn) maxHeldBytes() int {
	maxBytes, limit := maxConnBuffer, c.s.cfg.MaxHeld
	if c.multiplexed {
		maxBytes = max(maxBytes, limit/4*3) // what a store can't do in time it refuses
	}
	if c.s.counters.held.Load() > int64(limit) {
		maxBytes = min(maxBytes, c.s.fairShare(limit))
	}
	return maxBytes
}

// setReadDeadline sets the deadline of reads, unless the server is stopping: then stop's deadline stays.
func (c *Conn) setReadDeadline(t time.Time) {
	c.nc.SetReadDeadline(t)
	if c.s.stopping.Load() {
		c.nc.SetReadDeadline(c.s.stopAt)
	}
}

// readError is err, but errStopping if the deadline is that of a server that is stopping.
func (c *Conn) readError(err error) error {
	if err != nil && c.s.stopping.Load() && errors.Is(err, os.ErrDeadlineExceeded) {
		return errStopping
	}
	return err
}

// end writes the answers that are still due, and counts and logs why the connection ended.
func (c *Conn) finish(why error) {
	c.readDone.Store(true)
	n, s := &c.s.counters, c.s
	var broken protocolError
	linger := errors.As(why, &broken)
	switch {
	case linger:
		n.broken.Add(1)
		c.logClosed(why)
	case why == errStalled:
		n.stalled.Add(1)
		c.logClosed(why, "after", s.cfg.MessageTimeout)
	case why == errReadBufferLimit:
		n.stalled.Add(1)
		c.logClosed(why)
	case why == errIdle:
		n.idled.Add(1)
	case why != io.EOF && why != errStopping:
		s.cfg.Logger.Debug("connection lost", "remote", remoteName(c.nc), "error", why)
	}

	c.mu.Lock()
	linger = linger || why == errStopping && c.hasPendingResponses()
	c.mu.Unlock()
	_ = c.awaitUntil(func() bool { return !c.hasPendingResponses() })
	c.mu.Lock()
	if c.calls.list.First() == nil && c.calls.timer != nil {
		c.calls.timer.Stop()
	}
	linger = linger && c.broken == nil
	if c.broken == nil {
		c.broken = errAborted
	}
	c.retryDeferred()
	c.mu.Unlock()
	if linger {
		c.linger()
	}
}

// logClosed logs why the server closes a connection.
func (c *Conn) logClosed(why error, more ...any) {
	c.s.badPeerLog.Warn("connection closed", append([]any{"remote", remoteName(c.nc), "reason", why}, more...)...)
}

// unanswered tells whether answers are still to come, or to be written. The caller holds mu.
func (c *Conn) hasPendingResponses() bool {
	return c.broken == nil && (c.calls.open > 0 || c.out.buf != nil || c.writer.Busy())
}

// linger gives the peer time to read what was written, before the connection is closed.
func (c *Conn) linger() {
	w, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || w.CloseWrite() != nil {
		return
	}
	c.nc.SetReadDeadline(time.Now().Add(lingerTime))
	b := getBuffer()
	defer putBuffer(b)
	for {
		if _, err := c.nc.Read((*b)[:cap(*b)]); err != nil {
			return
		}
	}
}

// abort closes the connection and ends the contexts of its requests.
func (c *Conn) abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := c.calls.list.First(); k != nil; k = c.calls.list.Next(k) {
		k.ctx.Cancel()
	}
	c.fail(errAborted)
}
