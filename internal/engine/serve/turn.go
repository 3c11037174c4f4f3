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

// Taking turns
//
// A server with thousands of connections cannot give each of them the memory for a request or response of usual size.
// While it is over Limits.MaxHeld or Limits.MaxUntaken, a connection that needs more than its fair share therefore
// waits for a turn: one unit of a FIFO semaphore, which is worth turnBytes. The invariants are:
//
//  1. A connection's memory is within a limit of the server, within its fair share, in the budget, or covered by a
//     turn. That holds for its read buffer, for what its session keeps (Conn.Hold), for its requests in flight, and for
//     the responses that can be postponed (Call.HasRoom). Test: TestCrowdTakesTurns.
//  2. A server within its limits has no turns, and a small request or response never needs one. Neither does a
//     connection that carries many clients. Tests: TestWhoNeedsNoTurn, TestUnreadResponsesTakeTurns.
//  3. A turn ends as soon as its connection is back within its share, and the connection reads no further request
//     until then. So the next large request joins the end of the line. Test: TestPipelineYieldsItsTurn.
//  4. Waiting cannot deadlock. A connection has at most one turn, and needs no second. Turns are separate from the
//     memory that the connections in line hold. The holder of a turn may wait for the budget, but a connection that
//     has borrowed from the budget for its input waits for no turn. Tests: TestHeldMemoryNeedsOneTurn,
//     TestBorrowerNeedsNoTurn.
//  5. The line always moves. A request that blocks gives up its turn, and any other has a timeout. A client that falls
//     silent while others wait for its memory is disconnected; see Server.patience. Tests:
//     TestBlockedRequestEndsItsTurn, TestSilentClientsLoseTheirTurns.
//  6. A wait for a turn lasts at most RequestTimeout. The request is then rejected, and has had no effect. Test:
//     TestWaitForATurnTimesOut.

const (
	// turnBytes is the largest request or response that a turn covers. Larger ones use the budget (memory.go), so that
	// they do not delay the line.
	turnBytes = budget.Allowance
	// minTurns is the number of turns of a server with a tiny Limits.MaxHeld.
	minTurns = 4
	// patienceDivisor determines Server.patience: Limits.RequestTimeout divided by patienceDivisor.
	patienceDivisor = 4
	// silenceChecks is how often per Server.patience a connection checks whether its client is silent.
	silenceChecks = 32
)

var errSilent = errors.New("slow client: it has fallen silent while other clients wait for its memory")

// patience returns for how long a client may be silent while others wait for the memory that it holds.
func (s *Server) patience() time.Duration { return s.cfg.RequestTimeout / patienceDivisor }

// turns is a server's semaphore. Its mutex is locked after Conn.mu.
type turns struct {
	mu    sync.Mutex
	taken int
	line  ilist.List[turn, *turn] // the turns that are not granted yet, oldest first
}

// A turn is a connection's place in line, and then its unit of the semaphore.
type turn struct {
	c       *Conn
	granted atomic.Bool
	timer   *time.Timer // timer calls checkOutput once the turn is granted. It is guarded by turns.mu.

	// These fields are guarded by Conn.mu.
	forInput  bool // whether the read buffer or the session needs the turn
	isWriting bool // whether the same write has been in progress since the last call of checkOutput

	ilist.Links[turn]
}

// hasWaiters reports whether any connection is in line.
func (ts *turns) hasWaiters() bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.line.First() != nil
}

// grantTurns grants the free turns to the oldest in line, and wakes their connections, except that of asking. The
// caller holds s.turns.mu.
func (s *Server) grantTurns(asking *turn) {
	ts, limit := &s.turns, max(minTurns, s.maxHeld()/turnBytes)
	for t := ts.line.First(); t != nil && ts.taken < limit; t = ts.line.First() {
		ts.line.Remove(t)
		ts.taken++
		t.granted.Store(true)
		t.timer = time.AfterFunc(s.patience(), t.checkOutput)
		if t != asking {
			s.workers.run(t)
		}
	}
}

// run wakes the connection whose turn has come. It implements task.
func (t *turn) run() {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.c.retryDeferred()
	t.c.wakeReader()
}

// askForTurn joins the line unless c has done so, and reports whether c has its turn. The caller holds c.mu.
func (c *Conn) askForTurn() bool {
	if c.turn == nil {
		c.turn = &turn{c: c}
		c.s.turns.mu.Lock()
		defer c.s.turns.mu.Unlock()
		c.s.turns.line.Push(c.turn)
		c.s.grantTurns(c.turn)
	}
	return c.turn.granted.Load()
}

// endTurnIfUnused gives up c's turn, or its place in line, once c does not need it. The caller holds c.mu.
func (c *Conn) endTurnIfUnused() {
	t := c.turn
	if t == nil || c.broken == nil && c.needsTurn() {
		return
	}
	c.turn = nil
	c.wakeReader()
	ts := &c.s.turns
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t.granted.Load() {
		t.timer.Stop()
		ts.taken--
	} else {
		ts.line.Remove(t)
	}
	c.s.grantTurns(nil)
}

// needsTurn reports whether c uses its turn, or still waits for it. The caller holds c.mu.
func (c *Conn) needsTurn() bool {
	switch {
	case c.turn.forInput:
		return true
	case !c.turn.granted.Load():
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

// checkOutput disconnects a client that does not read its responses, while others wait for its turn.
func (t *turn) checkOutput() {
	c, ts := t.c, &t.c.s.turns
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endTurnIfUnused() // Other connections may have freed memory.
	if c.turn != t {
		return
	}
	if t.isWriting && ts.hasWaiters() {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSilent)
		c.fail(errSilent)
		return
	}
	t.isWriting = c.out.writing != nil
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.timer.Reset(c.s.patience())
}

// inputNeedsTurn reports whether c needs a turn for size bytes of input, of which the server does not count more bytes
// yet. A request in flight is a copy of its input, so the two count together here.
func (c *Conn) inputNeedsTurn(size, more int) bool {
	s, limit := c.s, c.s.maxHeld()
	all := s.counters.unfinished.Load() + s.counters.held.Load() + int64(more)
	return all > int64(limit) && size > c.fairShare(limit) && !c.in.hasBorrowed()
}

// awaitTurn blocks for at most timeout until c has a turn for its input, and reports whether it has. Only the reading
// goroutine calls it.
func (c *Conn) awaitTurn(timeout time.Duration) bool {
	if c.in.hasTurn {
		return true
	}
	began, isLate := time.Now(), false
	c.shared = true
	c.mu.Lock()
	c.askForTurn()
	t := c.turn
	t.forInput = true
	c.mu.Unlock()
	timer := time.AfterFunc(timeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		isLate = true
		c.wakeReader()
	})
	defer timer.Stop()
	if c.awaitUntil(func() bool { return t.granted.Load() || isLate }) != nil || !t.granted.Load() {
		c.endInputTurn()
		return false
	}
	c.in.hasTurn, c.in.timeInLine = true, time.Since(began)
	return true
}

// endInputTurn records that c's input needs no turn. Only the reading goroutine calls it.
func (c *Conn) endInputTurn() {
	c.in.hasTurn = false
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.turn != nil {
		c.turn.forInput = false
		c.endTurnIfUnused()
	}
}

// passTurn leaves c's turn to the requests in flight, unless the read buffer or the session still needs it. Only the
// reading goroutine calls it.
func (c *Conn) passTurn() {
	in := &c.in
	if !in.hasTurn {
		return
	}
	if in.hasBorrowed() || c.watch.suspended || max(in.large, in.held) <= c.fairShare(c.s.maxHeld()) {
		c.endInputTurn()
	}
}

// Hold records that the session keeps n bytes between requests, such as the commands of an open transaction. Above
// budget.Allowance, the session must take all n bytes from the budget. Call it from Session.Next.
//
// If n has risen, Hold may wait for a turn, and returns false if that wait times out. The session must then reject the
// request.
func (c *Conn) Hold(n int) bool { return n == c.in.held || c.changeHeld(n) }

func (c *Conn) changeHeld(n int) bool {
	in := &c.in
	more := outsideBudget(n) - outsideBudget(in.held)
	if more > 0 && c.inputNeedsTurn(n, more) {
		if !c.awaitTurn(c.s.cfg.RequestTimeout) {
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
	if !in.hasTurn && in.borrowed == 0 {
		return c.nc.Read(b)
	}
	// The time in line counts as silence, because the kernel has received the rest of the request meanwhile. So a crowd
	// of stalled clients delays the others only once.
	patience := c.s.patience()
	giveUp, deadline := time.Now().Add(patience), in.deadline
	if in.hasTurn {
		giveUp = giveUp.Add(-in.timeInLine)
		b = b[:min(len(b), in.missing()+readBuffer)] // Whatever follows the request must fit the initial buffer.
	}
	defer c.setReadDeadline(deadline)
	for attempt := 1; ; attempt++ {
		until := time.Now().Add(max(patience/silenceChecks, time.Millisecond))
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
			giveUp = time.Now().Add(patience)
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
	return c.in.hasTurn && c.s.turns.hasWaiters() || c.in.borrowed > 0 && c.budget.Input.Waiting() > 0
}
