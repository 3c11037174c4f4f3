package serve

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/ilist"
)

// Permits
//
// A server with thousands of connections cannot give each of them the memory for a request or response of usual size.
// While it is over Limits.MaxHeld or Limits.MaxUntaken, a connection that needs more than its fair share therefore
// waits for a permit: one unit of a FIFO semaphore, which is worth permitBytes. The invariants are:
//
//  1. A connection's memory is within a limit of the server, within its fair share, in the budget, or covered by a
//     permit. That holds for its read buffer, for what its session keeps (Conn.Hold), for its requests in flight, and
//     for the responses that can be postponed (Call.HasRoom). Test: TestCrowdWaitsForPermits.
//  2. A server within its limits has no permits, and a small request or response never needs one. Neither does a
//     connection that carries many clients. Tests: TestWhoNeedsNoPermit, TestUnreadResponsesWaitForPermits.
//  3. A permit ends as soon as its connection is back within its share, and the connection reads no further request
//     until then. So the next large request joins the end of the line. Test: TestPipelineYieldsItsPermit.
//  4. Waiting cannot deadlock. A connection has at most one permit, and needs no second. Permits are separate from the
//     memory that the connections in line hold. The holder of a permit may wait for the budget, but a connection that
//     has borrowed from the budget for its input waits for no permit. Tests: TestHeldMemoryNeedsOnePermit,
//     TestBorrowerNeedsNoPermit.
//  5. The line always moves. A request that blocks gives up its permit, and any other has a timeout. A client that
//     falls silent while others wait for its memory is disconnected; see Server.silenceTimeout. Tests:
//     TestBlockedRequestEndsItsPermit, TestSilentClientsLoseTheirPermits.
//  6. A wait for a permit lasts at most RequestTimeout. The request is then rejected, and has had no effect. Test:
//     TestWaitForAPermitTimesOut.

const (
	// permitBytes is the largest request or response that a permit covers. Larger ones use the budget (memory.go), so
	// that they do not delay the line.
	permitBytes = budget.Allowance
	// minPermits is the number of permits of a server with a tiny Limits.MaxHeld.
	minPermits = 4
	// silenceDivisor determines Server.silenceTimeout: Limits.RequestTimeout divided by silenceDivisor.
	silenceDivisor = 4
	// silenceChecks is how often per Server.silenceTimeout a connection checks whether its client is silent.
	silenceChecks = 32
)

var errSilent = errors.New("slow client: it has fallen silent while other clients wait for its memory")

// silenceTimeout returns how long a client may be silent while others wait for the memory that it holds.
func (s *Server) silenceTimeout() time.Duration { return s.cfg.RequestTimeout / silenceDivisor }

// permits is a server's semaphore. Its mutex is locked after Conn.mu.
type permits struct {
	mu    sync.Mutex
	taken int
	line  ilist.List[permit, *permit] // the permits that are not granted yet, oldest first
}

// A permit is a connection's place in line, and then its unit of the semaphore.
type permit struct {
	c       *Conn
	granted atomic.Bool
	timer   *time.Timer // timer calls checkOutput once the permit is granted. It is guarded by permits.mu.

	// These fields are guarded by Conn.mu.
	forInput  bool // whether the read buffer or the session needs the permit
	isWriting bool // whether the same write has been in progress since the last call of checkOutput

	ilist.Links[permit]
}

// hasWaiters reports whether any connection is in line.
func (ps *permits) hasWaiters() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.line.First() != nil
}

// grantPermits grants the free permits to the oldest in line, and wakes their connections, except that of asking. The
// caller holds s.permits.mu.
func (s *Server) grantPermits(asking *permit) {
	ps, limit := &s.permits, max(minPermits, s.maxHeld()/permitBytes)
	for p := ps.line.First(); p != nil && ps.taken < limit; p = ps.line.First() {
		ps.line.Remove(p)
		ps.taken++
		p.granted.Store(true)
		p.timer = time.AfterFunc(s.silenceTimeout(), p.checkOutput)
		if p != asking {
			s.workers.run(p)
		}
	}
}

// run wakes the connection whose permit has been granted. It implements task.
func (p *permit) run() {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.c.retryDeferred()
	p.c.wakeReader()
}

// askForPermit joins the line unless c has done so, and reports whether c has its permit. The caller holds c.mu.
func (c *Conn) askForPermit() bool {
	if c.permit == nil {
		c.permit = &permit{c: c}
		c.s.permits.mu.Lock()
		defer c.s.permits.mu.Unlock()
		c.s.permits.line.Push(c.permit)
		c.s.grantPermits(c.permit)
	}
	return c.permit.granted.Load()
}

// endPermitIfUnused gives up c's permit, or its place in line, once c does not need it. The caller holds c.mu.
func (c *Conn) endPermitIfUnused() {
	p := c.permit
	if p == nil || c.broken == nil && c.needsPermit() {
		return
	}
	c.permit = nil
	c.wakeReader()
	ps := &c.s.permits
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p.granted.Load() {
		p.timer.Stop()
		ps.taken--
	} else {
		ps.line.Remove(p)
	}
	c.s.grantPermits(nil)
}

// needsPermit reports whether c uses its permit, or still waits for it. The caller holds c.mu.
func (c *Conn) needsPermit() bool {
	switch {
	case c.permit.forInput:
		return true
	case !c.permit.granted.Load():
		return len(c.calls.deferred) > 0
	case !c.watch.suspended && c.calls.held > c.fairShare(c.s.maxHeld()):
		return true
	}
	output := c.out.size + c.calls.reserved
	if c.out.writing != nil {
		output += len(*c.out.writing)
	}
	return c.s.overSoftLimit() && output > c.fairShare(c.s.softOutputLimit())
}

// checkOutput disconnects a client that does not read its responses, while others wait for its permit.
func (p *permit) checkOutput() {
	c, ps := p.c, &p.c.s.permits
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endPermitIfUnused() // Other connections may have freed memory.
	if c.permit != p {
		return
	}
	if p.isWriting && ps.hasWaiters() {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSilent)
		c.fail(errSilent)
		return
	}
	p.isWriting = c.out.writing != nil
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.timer.Reset(c.s.silenceTimeout())
}

// inputNeedsPermit reports whether c needs a permit for size bytes of input, of which the server does not count more
// bytes yet. A request in flight is a copy of its input, so the two count together here.
func (c *Conn) inputNeedsPermit(size, more int) bool {
	s, limit := c.s, c.s.maxHeld()
	all := s.counters.unfinished.Load() + s.counters.held.Load() + int64(more)
	return all > int64(limit) && size > c.fairShare(limit) && !c.in.hasBorrowed()
}

// awaitPermit blocks for at most timeout until c has a permit for its input, and reports whether it has. Only the
// reading goroutine calls it.
func (c *Conn) awaitPermit(timeout time.Duration) bool {
	if c.in.hasPermit {
		return true
	}
	began, isLate := time.Now(), false
	c.shared = true
	c.mu.Lock()
	c.askForPermit()
	p := c.permit
	p.forInput = true
	c.mu.Unlock()
	timer := time.AfterFunc(timeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		isLate = true
		c.wakeReader()
	})
	defer timer.Stop()
	if c.awaitUntil(func() bool { return p.granted.Load() || isLate }) != nil || !p.granted.Load() {
		c.endInputPermit()
		return false
	}
	c.in.hasPermit, c.in.timeInLine = true, time.Since(began)
	return true
}

// endInputPermit records that c's input needs no permit. Only the reading goroutine calls it.
func (c *Conn) endInputPermit() {
	c.in.hasPermit = false
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.permit != nil {
		c.permit.forInput = false
		c.endPermitIfUnused()
	}
}

// passPermit leaves c's permit to the requests in flight, unless the read buffer or the session still needs it. Only
// the reading goroutine calls it.
func (c *Conn) passPermit() {
	in := &c.in
	if !in.hasPermit {
		return
	}
	if in.hasBorrowed() || c.watch.suspended || max(in.large, in.held) <= c.fairShare(c.s.maxHeld()) {
		c.endInputPermit()
	}
}

// Hold records that the session keeps n bytes between requests, such as the commands of an open transaction. Above
// budget.Allowance, the session must take all n bytes from the budget. Call it from Session.Next.
//
// If n has risen, Hold may wait for a permit, and returns false if that wait times out. The session must then reject
// the request.
func (c *Conn) Hold(n int) bool { return n == c.in.held || c.changeHeld(n) }

func (c *Conn) changeHeld(n int) bool {
	in := &c.in
	more := outsideBudget(n) - outsideBudget(in.held)
	if more > 0 && c.inputNeedsPermit(n, more) {
		if !c.awaitPermit(c.s.cfg.RequestTimeout) {
			return false
		}
		in.arrival = time.Now() // As for a read buffer, the wait does not count toward the timeout.
	}
	if more != 0 {
		c.s.counters.unfinished.Add(int64(more))
	}
	in.held = n
	return true
}

// outsideBudget returns how many of the n bytes that a session holds count toward Limits.MaxHeld.
func outsideBudget(n int) int {
	if n <= budget.Small || n > budget.Allowance {
		return 0
	}
	return n
}

// receive is like c.nc.Read. If the read buffer or the session holds memory for which others wait, it fails with
// errSilent once the client has been silent for too long.
func (c *Conn) receive(b []byte) (int, error) {
	in := &c.in
	if !in.hasPermit && in.borrowed == 0 {
		return c.nc.Read(b)
	}
	// The time in line counts as silence, because the kernel has received the rest of the request meanwhile. So a crowd
	// of stalled clients delays the others only once.
	timeout := c.s.silenceTimeout()
	giveUp, deadline := time.Now().Add(timeout), in.deadline
	if in.hasPermit {
		giveUp = giveUp.Add(-in.timeInLine)
		b = b[:min(len(b), in.missing()+readBuffer)] // Whatever follows the request must fit the initial buffer.
	}
	defer c.setReadDeadline(deadline)
	for attempt := 1; ; attempt++ {
		until := time.Now().Add(max(timeout/silenceChecks, time.Millisecond))
		isLast := !deadline.IsZero() && !until.Before(deadline)
		if isLast {
			until = deadline
		}
		c.setReadDeadline(until)
		n, err := c.nc.Read(b)
		isEnding := c.s.stopping.Load() || c.farewell.Load() != nil
		switch {
		case n > 0, !errors.Is(err, os.ErrDeadlineExceeded), isLast, isEnding:
			return n, err
		case !in.unfinished && c.owesResponse():
			giveUp = time.Now().Add(timeout)
		case attempt == 1: // One timeout proves nothing, because this goroutine may not have run.
		case time.Now().After(giveUp) && c.inputIsAwaited():
			return 0, errSilent
		}
	}
}

// owesResponse reports whether the client has a reason to wait for the server.
func (c *Conn) owesResponse() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasPendingResponses()
}

// inputIsAwaited reports whether other connections wait for the memory of c's input.
func (c *Conn) inputIsAwaited() bool {
	return c.in.hasPermit && c.s.permits.hasWaiters() || c.in.borrowed > 0 && c.budget.Input.Waiting() > 0
}
