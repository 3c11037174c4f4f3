package serve

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
)

// A server with a budget uses it where its own Limits would make it close a connection.
//
//  1. A message that finds MaxHeld exhausted waits for the size of the largest message from the Input pool. It never
//     needs to wait again, so it is sure to arrive. After RequestTimeout the session may refuse the message instead
//     (Conn.Starved). Otherwise the connection waits for MessageTimeout more, and is then closed.
//  2. A request may hand over the part of the Work pool in which it has built a large response (Call.Prepaid). If the
//     response does not fit into MaxUntaken, the connection keeps that memory until the response is written.

// maxPaid is the most bytes of the Work pool that a connection may keep for several responses.
const maxPaid = 32 << 20

// NewBudget returns the budget for servers that together have the limit MaxUntaken of l.
func NewBudget(l Limits) *budget.Budget {
	const (
		factor    = 5
		minBudget = 40 << 20 // enough to store and read the largest value
	)
	if l.MaxUntaken <= 0 {
		l.MaxUntaken = defaultMaxUntaken
	}
	return budget.New(max(minBudget, factor*min(l.MaxUntaken, math.MaxInt/(2*factor))))
}

// SetBudget makes s use b, which other servers may share. Call it before s serves. It is not a method, because public
// packages export the methods of Server.
func SetBudget(s *Server, b *budget.Budget) { s.budget = b }

// Budget returns the server's budget, or nil if it has none.
func (c *Conn) Budget() *budget.Budget { return c.s.budget }

// Admit waits for n bytes of pool for the request that Next is given. The error is that of [budget.Pool.Take].
func (c *Conn) Admit(pool *budget.Pool, n int) error {
	// Earlier requests and their responses must not wait too: they may hold the memory. The next read or write finds a
	// broken connection.
	c.startLeader()
	_ = c.flush()
	ctx := c.NewContext()
	defer ctx.Cancel()
	return pool.Take(ctx, n)
}

// Starved reports whether there is no memory for the rest of the incomplete request that Next is given. A session
// should then refuse the request and skip its bytes, if its protocol allows that.
func (c *Conn) Starved() bool { return c.in.starved }

// errStarved means that Next must be called again before more is read.
var errStarved = errors.New("no memory for the message")

// awaitInput replaces the inbox by one for the largest message, with memory of the Input pool.
func (in *inbox) awaitInput(c *Conn) error {
	s := c.s
	if s.budget == nil || c.watch.reading { // A suspended connection could keep the memory for ever.
		return errReadBufferLimit
	}
	wait := s.cfg.MessageTimeout
	if !in.starved {
		wait = min(wait, s.cfg.RequestTimeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait) // Take waits for half of this.
	defer cancel()
	go func() {
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	began, n := time.Now(), min(s.cfg.MaxMessage, s.budget.Input.Limit())
	err := s.budget.Input.Take(ctx, n)
	c.setReadDeadline(time.Now().Add(in.timeLeft)) // The wait does not count against the peer.
	in.timeLeft += time.Since(began)
	if err != nil && in.starved {
		return errReadBufferLimit
	}
	if in.starved = err != nil; in.starved {
		return errStarved
	}
	s.counters.unfinished.Add(-int64(in.large))
	in.move(c, s.cfg.MaxMessage)
	in.large, in.borrowed = 0, n
	return nil
}

// shrink gives up the memory of a large message that has been taken, unless much of the next message has arrived.
func (in *inbox) shrink(c *Conn) {
	in.starved = false
	if rest := in.bytes(); len(in.buf) > budget.Allowance && len(rest) <= readBuffer {
		in.release(c)
		in.small = readBuffers.Get().(*[readBuffer]byte)
		in.buf, in.to = in.small[:], copy(in.small[:], rest)
	}
}

// AnswerPrepaid is Answer for a response that has prepaid bytes of the Work pool, which pass to the connection.
func (c *Conn) AnswerPrepaid(a Answer, prepaid int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.broken != nil:
		a.AppendAnswer(nil) // still called: it may count the answer
		c.s.refund(&prepaid)
	case c.s.cfg.Ordered && c.calls.list.First() != nil:
		k := &Call{c: c}
		c.calls.list.Push(k)
		c.calls.open++
		c.respond(k, a, prepaid)
	default:
		c.encode(c.out.bufferFor(0), a, 0, prepaid)
	}
	if c.out.size >= flushSize {
		c.flushLocked()
	}
}

// refund returns prepaid bytes to the Work pool.
func (s *Server) refund(prepaid *int) {
	if *prepaid > 0 {
		s.budget.Work.Give(*prepaid)
		*prepaid = 0
	}
}

// keepPaid makes n bytes of responses count against the Work pool instead of MaxUntaken, and reports whether the
// connection may have that many. The caller holds mu.
func (c *Conn) keepPaid(n int) bool {
	if n == 0 || c.out.paid > 0 && c.out.paid+n > min(maxPaid, c.s.budget.Work.Limit()/4) {
		return false
	}
	c.out.paid += n
	c.s.counters.untaken.Add(-int64(n))
	return true
}

// drop gives back the memory of answers that have been written, or never will be. The caller holds mu.
func (c *Conn) releaseOutput(out *[]byte) {
	paid := min(c.out.paid, len(*out))
	c.out.paid -= paid
	c.s.counters.untaken.Add(int64(paid - len(*out)))
	c.s.refund(&paid)
	putResponseBuffer(out)
}
