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
	// maxHeld is how many bytes of requests a connection may hold before it is no longer read, unless all connections
	// together hold too many. It is the same for answers, unless they go out in order.
	maxHeld = 1 << 20
	// smallAnswer is the most bytes of an answer that need not wait for room, unless too many wait in the whole server.
	smallAnswer = 4 << 10
	// roomPause is after how long a connection looks again whether others have left room for its answers.
	roomPause = 10 * time.Millisecond
)

// An outbox holds a connection's answers until the kernel has taken them. It is under the connection's mu.
type outbox struct {
	buf      *[]byte   // the last answers that can be written; nil for none
	full     []*[]byte // those before them
	taken    *[]byte   // answers being written
	size     int       // bytes of answers that are not being written, also of those that wait for an earlier one
	paid     int       // bytes of answers that count against the Work pool instead of MaxUntaken
	answered time.Time
	slow     time.Time // when the reader first found that taken was still being written; zero if it has not
}

// room is the buffer for another answer, of about so many bytes if it is large.
func (o *outbox) room(size int) *[]byte {
	if o.buf != nil && (len(*o.buf) >= flushSize || size >= largeAnswers) {
		o.full = append(o.full, o.buf)
		o.buf = nil
	}
	if o.buf == nil {
		o.buf = getAnswers(size)
	}
	return o.buf
}

// add adds answers that are in a buffer of their own.
func (o *outbox) add(answers *[]byte) {
	if len(*answers) < largeAnswers {
		buf := o.room(0)
		*buf = append(*buf, *answers...)
		putAnswers(answers)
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
func (c *Conn) answer(k *Call, a Answer, prepaid int) {
	if k.answered || c.broken != nil {
		c.s.refund(&prepaid)
	}
	if k.answered {
		return
	}
	k.answered = true
	list := &c.calls.list
	switch {
	case c.broken != nil:
		a.AppendAnswer(nil)
		list.Remove(k)
		c.calls.open--
	case c.s.cfg.Ordered && list.First() != k:
		k.late = getAnswers(k.room)
		c.encode(k.late, a, c.redeem(k), prepaid)
	default:
		list.Remove(k)
		c.calls.open--
		c.encode(c.out.room(k.room), a, c.redeem(k), prepaid)
		for next := list.First(); next != nil && next.answered; next = list.First() {
			list.Remove(next)
			c.calls.open--
			c.out.add(next.late)
		}
	}
	c.wakeWatcher()
	c.room.Signal()
}

// encode appends an answer to buf, to which so many bytes were promised. If there were none, too many bytes wait in the
// server then, and this connection has more than its share, it gives the connection up, unless the answer is prepaid.
// The caller holds mu.
func (c *Conn) encode(buf *[]byte, a Answer, promised, prepaid int) {
	if c.s.cfg.IdleTimeout > 0 {
		c.out.answered = time.Now()
	}
	before := len(*buf)
	*buf = a.AppendAnswer(*buf)
	n := len(*buf) - before
	c.out.size += n
	limit := c.s.cfg.MaxUntaken
	all := c.s.counters.untaken.Add(int64(n - promised))
	if promised == 0 && all > int64(limit) && c.out.size > c.s.share(limit) {
		if paid := min(prepaid, n); c.keepPaid(paid) {
			prepaid -= paid
		} else if c.out.paid == 0 || c.out.size-c.out.paid > c.s.share(limit) {
			c.s.counters.stalled.Add(1)
			c.logClosed(errUntaken, "bytes", c.out.size)
			c.breakOff(errUntaken)
		}
	}
	c.s.refund(&prepaid)
}

// mostUntaken is how many bytes of answers may wait before the server makes requests wait. Past MaxUntaken it closes
// connections.
func (s *Server) mostUntaken() int { return s.cfg.MaxUntaken / 4 * 3 }

// crowded tells whether more wait.
func (s *Server) crowded() bool { return s.counters.untaken.Load() > int64(s.mostUntaken()) }

// share is how many bytes one connection may hold when all together hold more than limit.
func (s *Server) share(limit int) int {
	return max(flushSize, limit/int(max(1, s.counters.connections.Load())))
}

// flush writes what is there. It may leave that to another goroutine. The reader calls it each time that something has
// arrived: a client that sends on is not slow, but may read its answers when it has sent all its requests.
func (c *Conn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.s.cfg.Ordered && c.writer.Busy() {
		now, timeout := time.Now(), c.s.cfg.WriteTimeout
		if c.out.slow.IsZero() {
			c.out.slow = now
		}
		if now.Sub(c.out.slow) < 10*timeout { // a client that sends for ever is slow
			c.nc.SetWriteDeadline(now.Add(timeout))
		}
	}
	c.push()
	return c.broken
}

// push is flush, for the reading goroutine with mu held. Clients whose answers come in order may send all that they ask
// before they read the first answer: then the goroutine must go on reading, and not wait for them. Nor does it wait
// until a proxy has taken a large answer.
func (c *Conn) push() {
	c.release()
	switch {
	case !c.s.cfg.Ordered && (!c.forMany || c.out.size < flushSize):
		c.writer.Flush()
	case !c.writer.FlushNow():
		c.shared = true
		c.s.workers.run(rest{c})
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
			c.s.workers.run(rest{c})
		}
	case mayWait:
		c.writer.Flush()
	case !c.writer.FlushNow():
		c.s.workers.run(rest{c})
	}
}

// A rest is the task of writing a connection's answers, for which the writer has been claimed.
type rest struct{ c *Conn }

func (r rest) run() {
	runtime.Gosched() // others that can run may add to the first write
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	r.c.writer.Resume()
}

// A source is a Conn as the Source of its Writer.
type source struct{ *Conn }

func (c source) Take() []byte {
	if c.out.buf == nil || c.broken != nil {
		return nil
	}
	if len(c.out.full) > 0 {
		c.out.taken, c.out.full[0] = c.out.full[0], nil // so that the memory can be freed
		c.out.full = c.out.full[1:]
	} else {
		c.out.taken, c.out.buf, c.out.full = c.out.buf, nil, nil
	}
	c.out.size -= len(*c.out.taken)
	c.again()
	return *c.out.taken
}

func (c source) Wrote(n int, err error) {
	c.s.counters.bytesOut.Add(uint64(n))
	c.drop(c.out.taken)
	c.out.taken, c.out.slow = nil, time.Time{}
	if errors.Is(err, os.ErrDeadlineExceeded) && c.broken == nil {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSlow, "after", c.s.cfg.WriteTimeout)
	}
	if err != nil {
		c.breakOff(err)
	}
	c.again()
	c.room.Signal()
}

// breakOff gives the connection up: it wakes the reader, and nothing more is written. The caller holds mu.
func (c *Conn) breakOff(err error) {
	if c.broken != nil {
		return
	}
	c.broken = err
	if c.out.buf != nil {
		for _, buf := range append(c.out.full, c.out.buf) {
			c.drop(buf)
		}
	}
	c.out.buf, c.out.full, c.out.size = nil, nil, 0
	for k := c.calls.list.First(); k != nil; {
		next := c.calls.list.Next(k)
		if k.answered {
			c.calls.list.Remove(k)
			c.calls.open--
			c.drop(k.late)
		}
		k = next
	}
	c.again()
	fair.Cut(c.nc)
	c.room.Signal()
}
