package serve

import (
	"errors"
	"os"
	"runtime"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
)

const (
	// flushSize: while more requests are there, the reader gathers so many bytes of answers before it writes.
	flushSize = 1 << 16
	// maxConnBuffer is how many bytes of requests a connection may hold before it is no longer read, unless all connections
	// together hold too many. It is the same for answers, unless they go out in order.
	maxConnBuffer = 1 << 20
	// smallResponse is the most bytes of an answer that need not wait for room, unless too many wait in the whole server.
	smallResponse = 4 << 10
	// deferredRetryInterval is after how long a connection looks again whether others have left room for its answers.
	deferredRetryInterval = 10 * time.Millisecond
)

// An outbox holds a connection's answers until the kernel has taken them. It is under the connection's mu.
type outbox struct {
	buf          *[]byte   // the last answers that can be written; nil for none
	full         []*[]byte // those before them
	writing      *[]byte   // answers being written
	size         int       // bytes of answers that are not being written, also of those that wait for an earlier one
	paid         int       // bytes of answers that count against the Work pool instead of MaxUntaken
	lastResponse time.Time
	blockedSince time.Time // when the reader first found that taken was still being written; zero if it has not
}

// room is the buffer for another answer, of about so many bytes if it is large.
func (o *outbox) bufferFor(size int) *[]byte {
	if o.buf != nil && (len(*o.buf) >= flushSize || size >= largeResponse) {
		o.full = append(o.full, o.buf)
		o.buf = nil
	}
	if o.buf == nil {
		o.buf = getResponseBuffer(size)
	}
	return o.buf
}

// add adds answers that are in a buffer of their own.
func (o *outbox) add(answers *[]byte) {
	if len(*answers) < largeResponse {
		buf := o.bufferFor(0)
		*buf = append(*buf, *answers...)
		putResponseBuffer(answers)
		return
	}
	if o.buf != nil {
		o.full = append(o.full, o.buf)
	}
	o.buf = answers
}

// Answer answers the request that Next has taken. The answer is written with those that follow, and not later than when
// the reader waits.
func (c *Conn) Answer(a Answer) { c.AnswerPrepaid(a, 0) }

// answer takes the answer to a request that was begun, unless it is answered already. The caller holds mu.
func (c *Conn) respond(k *Call, a Answer, prepaid int) {
	if k.responded || c.broken != nil {
		c.s.refund(&prepaid)
	}
	if k.responded {
		return
	}
	k.responded = true
	list := &c.calls.list
	switch {
	case c.broken != nil:
		a.AppendAnswer(nil)
		list.Remove(k)
		c.calls.open--
	case c.s.cfg.Ordered && list.First() != k:
		k.queuedResponse = getResponseBuffer(k.reserved)
		c.encode(k.queuedResponse, a, c.unreserve(k), prepaid)
	default:
		list.Remove(k)
		c.calls.open--
		c.encode(c.out.bufferFor(k.reserved), a, c.unreserve(k), prepaid)
		for next := list.First(); next != nil && next.responded; next = list.First() {
			list.Remove(next)
			c.calls.open--
			c.out.add(next.queuedResponse)
		}
	}
	c.wakeWatcher()
	c.progress.Signal()
}

// encode appends an answer to buf, to which so many bytes were promised. If there were none, too many bytes wait in the
// server then, and this connection has more than its share, it gives the connection up, unless the answer is prepaid.
// The caller holds mu.
func (c *Conn) encode(buf *[]byte, a Answer, reserved, prepaid int) {
	if c.s.cfg.IdleTimeout > 0 {
		c.out.lastResponse = time.Now()
	}
	before := len(*buf)
	*buf = a.AppendAnswer(*buf)
	n := len(*buf) - before
	c.out.size += n
	limit := c.s.cfg.MaxUntaken
	all := c.s.counters.untaken.Add(int64(n - reserved))
	if reserved == 0 && all > int64(limit) && c.out.size > c.s.fairShare(limit) {
		if paid := min(prepaid, n); c.keepPaid(paid) {
			prepaid -= paid
		} else if c.out.paid == 0 || c.out.size-c.out.paid > c.s.fairShare(limit) {
			c.s.counters.stalled.Add(1)
			c.logClosed(errOutputBufferLimit, "bytes", c.out.size)
			c.fail(errOutputBufferLimit)
		}
	}
	c.s.refund(&prepaid)
}

// softOutputLimit is how many bytes of answers may wait before the server makes requests wait. Past MaxUntaken it closes
// connections.
func (s *Server) softOutputLimit() int { return s.cfg.MaxUntaken / 4 * 3 }

// crowded tells whether more wait.
func (s *Server) overSoftLimit() bool { return s.counters.untaken.Load() > int64(s.softOutputLimit()) }

// share is how many bytes one connection may hold when all together hold more than limit.
func (s *Server) fairShare(limit int) int {
	return max(flushSize, limit/int(max(1, s.counters.connections.Load())))
}

// flush writes what is there. It may leave that to another goroutine. The reader calls it each time that something has
// arrived: a client that sends on is not slow, but may read its answers when it has sent all its requests.
func (c *Conn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.s.cfg.Ordered && c.writer.Busy() {
		now, timeout := time.Now(), c.s.cfg.WriteTimeout
		if c.out.blockedSince.IsZero() {
			c.out.blockedSince = now
		}
		if now.Sub(c.out.blockedSince) < 10*timeout { // a client that sends for ever is slow
			c.nc.SetWriteDeadline(now.Add(timeout))
		}
	}
	c.flushLocked()
	return c.broken
}

// push is flush, for the reading goroutine with mu held. Clients whose answers come in order may send all that they ask
// before they read the first answer: then the goroutine must go on reading, and not wait for them. Nor does it wait
// until a proxy has taken a large answer.
func (c *Conn) flushLocked() {
	c.startPending()
	switch {
	case !c.s.cfg.Ordered && (!c.multiplexed || c.out.size < flushSize):
		c.writer.Flush()
	case !c.writer.FlushNow():
		c.shared = true
		c.s.workers.run(flushTask{c})
	}
}

// flushSoon has answers written; mayWait says that the caller may wait for the client. While other requests of the
// connection are under way, a worker writes: a store often has many answers at the same moment, which then go out in
// one write.
func (c *Conn) flushSoon(mayWait bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.out.buf == nil: // another goroutine has written it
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

// A rest is the task of writing a connection's answers, for which the writer has been claimed.
type flushTask struct{ c *Conn }

func (t flushTask) run() {
	runtime.Gosched() // others that can run may add to the first write
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.c.writer.Resume()
}

// A source is a Conn as the Source of its Writer.
type outputSource struct{ *Conn }

func (c outputSource) Take() []byte {
	if c.out.buf == nil || c.broken != nil {
		return nil
	}
	if len(c.out.full) > 0 {
		c.out.writing, c.out.full[0] = c.out.full[0], nil // so that the memory can be freed
		c.out.full = c.out.full[1:]
	} else {
		c.out.writing, c.out.buf, c.out.full = c.out.buf, nil, nil
	}
	c.out.size -= len(*c.out.writing)
	c.retryDeferred()
	return *c.out.writing
}

func (c outputSource) Wrote(n int, err error) {
	c.s.counters.bytesOut.Add(uint64(n))
	c.releaseOutput(c.out.writing)
	c.out.writing, c.out.blockedSince = nil, time.Time{}
	if errors.Is(err, os.ErrDeadlineExceeded) && c.broken == nil {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSlow, "after", c.s.cfg.WriteTimeout)
	}
	if err != nil {
		c.fail(err)
	}
	c.retryDeferred()
	c.progress.Signal()
}

// breakOff gives the connection up: it wakes the reader, and nothing more is written. The caller holds mu.
func (c *Conn) fail(err error) {
	if c.broken != nil {
		return
	}
	c.broken = err
	if c.out.buf != nil {
		for _, buf := range append(c.out.full, c.out.buf) {
			c.releaseOutput(buf)
		}
	}
	c.out.buf, c.out.full, c.out.size = nil, nil, 0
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
	c.progress.Signal()
}
