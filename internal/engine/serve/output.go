package serve

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/fair"
)

const (
	// flushSize is how many bytes of responses the reading goroutine accumulates before it writes them, while more
	// requests are waiting to be parsed.
	flushSize = 1 << 16
	// maxConnBuffer is how many bytes of requests one connection may hold before the server stops reading from it. The
	// limit is lower while the whole server exceeds Limits.MaxHeld. Without Config.Ordered, maxConnBuffer also limits
	// the connection's buffered responses.
	maxConnBuffer = 1 << 20
	// smallResponse is the size in bytes up to which a response needs no output buffer reservation, unless the server's
	// output buffers are nearly full.
	smallResponse = budget.Small
	// maxStatusResponse is the size in bytes up to which a response counts as a status, such as "END" or an error. It
	// is about the size of a Call, so a buffered status takes no more memory than its request did while in flight.
	maxStatusResponse = 256
	// deferredRetryInterval is how often a connection checks whether other connections have freed output buffer space
	// for its deferred requests.
	deferredRetryInterval = 10 * time.Millisecond
)

// An outbox buffers a connection's responses until they are written to the socket. It is guarded by the connection's
// mu.
type outbox struct {
	buf     *[]byte   // the buffer to which new responses are appended, or nil
	full    []segment // the output that precedes buf, oldest first
	writing *[]byte   // the buffer that is currently being written
	// pushOffset is how many bytes of the first push in full have already been handed to the writer.
	pushOffset int
	// size is the total bytes of queued responses. It includes responses that wait for an earlier response, but not the
	// buffer that is being written.
	size int
	// paid is the bytes of responses that count against the shared memory budget instead of the output buffer limit.
	paid         int
	lastResponse time.Time
	// blockedSince is when the current write was first seen to be blocked, or zero if it was not.
	blockedSince time.Time
	// encodedLast tells Conn.encode that the response has called HangUpInstead.
	encodedLast bool
}

// A segment is a part of a connection's output: either a buffer of responses, or a sequence of pushes.
type segment struct {
	responses *[]byte
	pushes    []push
}

// queued reports whether any output waits to be handed to the writer.
func (o *outbox) queued() bool { return o.buf != nil || len(o.full) > 0 }

// seal closes the current buffer, so that later output is queued behind it.
func (o *outbox) seal() {
	if o.buf != nil {
		o.full = append(o.full, segment{responses: o.buf})
		o.buf = nil
	}
}

// dropFirst removes the oldest segment.
func (o *outbox) dropFirst() {
	o.full[0] = segment{} // Clear the slot, so that its contents can be garbage collected.
	o.full = o.full[1:]
	if len(o.full) == 0 {
		o.full = nil
	}
}

// bufferFor returns the buffer to which the next response should be appended. size is the response's expected size in
// bytes, or 0 if it is small.
func (o *outbox) bufferFor(size int) *[]byte {
	if o.buf != nil && (len(*o.buf) >= flushSize || size >= largeResponse) {
		o.seal()
	}
	if o.buf == nil {
		o.buf = getResponseBuffer(size)
	}
	return o.buf
}

// add queues a buffer of already encoded responses, and takes ownership of the buffer.
func (o *outbox) add(answers *[]byte) {
	if len(*answers) < largeResponse {
		buf := o.bufferFor(0)
		*buf = append(*buf, *answers...)
		putResponseBuffer(answers)
		return
	}
	o.seal()
	o.buf = answers
}

// Answer queues a as the response to the request that Session.Next is parsing. The response is written together with
// later responses, at the latest when the connection waits for more input.
func (c *Conn) Answer(a Answer) { c.AnswerPrepaid(a, 0) }

// respond queues the response a for the request k, unless k already has a response. With Config.Ordered, it holds the
// response back until all earlier requests have their responses. The caller holds c.mu.
func (c *Conn) respond(k *Call, a Answer, prepaid int) {
	if k.responded || c.broken != nil || c.hungUp {
		c.refund(&prepaid)
	}
	if k.responded {
		return
	}
	k.responded = true
	list := &c.calls.list
	switch {
	case c.broken != nil, c.hungUp:
		a.AppendAnswer(nil)
		list.Remove(k)
		c.calls.open--
	case c.s.cfg.Ordered && list.First() != k:
		k.queuedResponse = getResponseBuffer(k.reserved)
		k.isLast = c.encode(k.queuedResponse, a, c.unreserve(k), prepaid)
	default:
		list.Remove(k)
		c.calls.open--
		c.collectPushes(true)
		isLast := c.encode(c.out.bufferFor(k.reserved), a, c.unreserve(k), prepaid)
		for next := list.First(); !isLast && next != nil && next.responded; next = list.First() {
			list.Remove(next)
			c.calls.open--
			c.out.add(next.queuedResponse)
			isLast = next.isLast
		}
		if isLast {
			c.discardOpenRequests()
		}
	}
	c.wakeReader()
}

// encode appends the response a to buf and updates the memory accounting. The parameter reserved is the output buffer
// space already reserved for the response. The parameter prepaid is the memory already taken for it from the memory
// budget. Both are in bytes. encode reports whether a has called HangUpInstead. The caller holds c.mu.
//
// If the server is over its output buffer limit and this connection buffers more than its share and more than
// permitBytes, encode closes the connection. There are three exceptions:
//   - Space was reserved for the response.
//   - The memory budget can keep covering the response.
//   - The response is only a status. A status often follows large responses at once, before even a fast client can have
//     read them. Statuses cannot pile up, because the server stops reading from such a connection (awaitCapacity).
func (c *Conn) encode(buf *[]byte, a Answer, reserved, prepaid int) (isLast bool) {
	if c.s.cfg.IdleTimeout > 0 {
		c.out.lastResponse = time.Now()
	}
	before := len(*buf)
	c.out.encodedLast = false
	*buf = a.AppendAnswer(*buf)
	n := len(*buf) - before
	c.out.size += n
	limit := c.s.cfg.MaxUntaken
	all := c.s.counters.untaken.Add(int64(n - reserved))
	needsRoom := reserved == 0 && n > maxStatusResponse
	if needsRoom && all > int64(limit) && c.out.size > max(permitBytes, c.fairShare(limit)) {
		if paid := min(prepaid, n); c.keepPaid(paid) {
			prepaid -= paid
		} else if c.out.paid == 0 || c.out.size-c.out.paid > max(permitBytes, c.fairShare(limit)) {
			c.s.counters.stalled.Add(1)
			c.logClosed(errOutputBufferLimit, "bytes", c.out.size)
			c.fail(errOutputBufferLimit)
		}
	}
	c.refund(&prepaid)
	return c.out.encodedLast
}

// softOutputLimit returns the total bytes of buffered responses above which the server applies backpressure: three
// quarters of MaxUntaken, or less if the budget has shrunk. Above MaxUntaken itself, the server closes connections.
func (s *Server) softOutputLimit() int { return s.budget.Scale(s.cfg.MaxUntaken / 4 * 3) }

// overSoftLimit reports whether the server's buffered responses exceed softOutputLimit.
func (s *Server) overSoftLimit() bool { return s.counters.untaken.Load() > int64(s.softOutputLimit()) }

// flush writes the queued responses, or hands them to another goroutine to write. The goroutine that reads the
// connection calls flush after each read.
//
// If Config.Ordered is set, flush also extends the deadline of a blocked write. The reason is that some clients send a
// whole pipeline of requests before they read any response.
func (c *Conn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.s.cfg.Ordered && c.writer.Busy() {
		now, timeout := time.Now(), c.s.cfg.WriteTimeout
		if c.out.blockedSince.IsZero() {
			c.out.blockedSince = now
		}
		// Extend the write deadline for at most ten timeouts, so that a client that never reads still times out.
		if now.Sub(c.out.blockedSince) < 10*timeout {
			c.nc.SetWriteDeadline(now.Add(timeout))
		}
	}
	c.flushLocked()
	return c.broken
}

// flushLocked writes the queued responses. Only the reading goroutine calls it, with c.mu held. In two cases it hands a
// write that would block to a worker goroutine, so that reading can continue:
//   - On an ordered connection, the client may send its whole pipeline before it reads a response.
//   - On a proxy's connection, a large response must not delay the requests of other clients.
func (c *Conn) flushLocked() {
	c.startPending()
	switch {
	case !c.s.cfg.Ordered && (!c.multiplexed.Load() || c.out.size < flushSize):
		c.writer.Flush()
	case c.writer.Busy(): // Another goroutine writes, possibly pushes, and will include the responses.
		c.shared = true
	case !c.writer.FlushNow():
		c.shared = true
		c.s.workers.run(flushTask{c})
	}
}

// flushSoon arranges for the queued responses to be written. If the connection has other requests in flight, a worker
// goroutine writes, so that responses that become ready together share one write. Otherwise the calling goroutine
// writes. It may block on a slow client only if mayWait is true.
func (c *Conn) flushSoon(mayWait bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.out.queued(): // another goroutine has already taken the responses
	case c.calls.open > 0:
		if c.writer.Claim() {
			c.s.workers.run(flushTask{c})
		}
	case mayWait:
		c.writer.Flush()
	case !c.writer.FlushNow():
		c.s.workers.run(flushTask{c})
	}
}

// A flushTask writes a connection's queued responses on a worker goroutine. Call Claim on the connection's writer
// before starting the task.
type flushTask struct{ c *Conn }

func (t flushTask) run() {
	runtime.Gosched() // yield, so that other goroutines can add their responses to this write
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.c.writer.Resume()
}

// An outputSource adapts a Conn to [rawconn.Source], supplying its queued responses to the Writer.
type outputSource struct{ *Conn }

func (c outputSource) Take() []byte {
	o := &c.out
	c.collectPushes(false)
	if !o.queued() || c.broken != nil {
		return nil
	}
	switch {
	case len(o.full) == 0:
		o.writing, o.buf = o.buf, nil
	case o.full[0].responses != nil:
		o.writing = o.full[0].responses
		o.dropFirst()
	default:
		o.writing = getResponseBuffer(0)
	}
	o.size -= len(*o.writing)
	if len(o.full) > 0 && o.full[0].responses == nil {
		c.copyPushes()
	}
	c.retryDeferred()
	return *c.out.writing
}

func (c outputSource) Wrote(n int, err error) {
	c.s.counters.bytesOut.Add(uint64(n))
	c.releaseOutput(c.out.writing)
	c.out.writing, c.out.blockedSince = nil, time.Time{}
	if c.permit != nil {
		c.permit.isWriting = false
		c.endPermitIfUnused() // A postponed response needs a new permit.
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && c.broken == nil {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSlow, "after", c.s.cfg.WriteTimeout)
		c.countSlowReceiver()
	}
	if c.s.cfg.Ordered && (errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)) {
		c.gone.Store(true) // Drop the responses, but still execute what the client has sent before it closed.
	} else if err != nil {
		c.fail(err)
	}
	c.retryDeferred()
	c.wakeReader()
}

// fail marks the connection as broken by err. It discards the queued responses, closes the socket and wakes the reading
// goroutine. The caller holds c.mu.
func (c *Conn) fail(err error) {
	if c.broken != nil {
		return
	}
	c.broken = err
	close(c.failed)
	c.out.pushOffset = 0
	c.discardPushes()
	c.out.seal()
	for _, seg := range c.out.full {
		c.releaseOutput(seg.responses)
	}
	c.out.full, c.out.size = nil, 0
	for k := c.calls.list.First(); k != nil; {
		next := c.calls.list.Next(k)
		if k.responded {
			c.calls.list.Remove(k)
			c.calls.open--
			c.releaseOutput(k.queuedResponse)
		}
		k = next
	}
	c.retryDeferred()
	fair.CloseAbruptly(c.nc)
	c.wakeReader()
}
