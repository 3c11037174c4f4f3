package serve

import (
	"context"
	"math"
	"time"
)

// This file lets a request of an ordered protocol wait for a store that does not respond, for up to Call.MaxWait. A
// request is in one of these states:
//
//	queued     It is behind an earlier request of its connection.
//	executing  Request.Do has been called. Each execution has a context with a full timeout.
//	postponed  An execution has had no effect (Call.Postpone). The request waits until the store responds, and is
//	           then executed again.
//	resending  Its write was sent, and the outcome is unknown. The request is never executed again. The store resends
//	           the write with the same request ID while Call.KeepWaiting returns true (package resend).
//
// The invariants are:
//
//  1. A waiting request stays at the head of its connection's queue, so later requests cannot overtake it.
//  2. A request that has waited starts only if its client is known to be connected. So the server keeps reading the
//     connection (watch.go), and the wait ends if it cannot.
//  3. A request without MaxWait never gains time from the wait of another request. Responses are written in order, so
//     the waits ahead of it end at its deadline.
//  4. A request is not executed again once it has a response, or after an earlier write of its pipeline has failed.
//
// The requests of different connections have no order, so a backlog drains concurrently and shares commits.

// waitPoll is how often a postponed request checks the conditions that do not wake it.
const waitPoll = 250 * time.Millisecond

// waitEnd returns when the request must stop waiting. The caller holds the connection's mu.
func (call *Call) waitEnd() time.Time {
	end := call.arrival.Add(call.MaxWait)
	for next := call.follower; next != nil; next = next.follower {
		if next.MaxWait == 0 && next.ctx.deadline.Before(end) {
			return next.ctx.deadline
		}
	}
	return end
}

// failsAt returns when the request gets its failure response. The caller holds the connection's mu.
func (call *Call) failsAt() time.Time {
	at := call.ctx.deadline
	if call.MaxWait > 0 {
		at = later(at, call.waitEnd())
	} else if !call.Started() {
		return at
	}
	return at.Add(call.Grace)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// start marks the request as started. It returns false if the request must fail instead.
func (call *Call) start() bool {
	if call.c.IsRevoked() {
		return false
	}
	if !call.c.waiting.Load() && call.ctx.start(&call.started) {
		return true
	}
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	return call.prepare() && call.ctx.start(&call.started)
}

// prepare reports whether a queued request may start, and gives it a new timeout if it may wait and its deadline has
// passed. The caller holds the connection's mu.
func (call *Call) prepare() bool {
	err := call.ctx.Err()
	if err == context.DeadlineExceeded && time.Since(call.arrival) < call.MaxWait {
		return call.renew()
	}
	return err == nil && !call.Abandoned()
}

// renew gives the request a new context with a full timeout, and reports whether it did. The caller holds the
// connection's mu, and is the goroutine that will execute the request.
func (call *Call) renew() bool {
	c := call.c
	if call.responded || c.broken != nil || call.burst < c.failBelow.Load() || c.mayBeGone() {
		return false
	}
	call.ctx.Cancel()
	call.ctx = &Context{deadline: time.Now().Add(c.s.cfg.RequestTimeout + call.ExtraTimeout), watched: true,
		client: c.Client()}
	c.armTimer(call.ctx.deadline)
	return true
}

// Abandoned reports whether an executing request must have no effect, because it has waited and its client has gone.
func (call *Call) Abandoned() bool { return call.c.waiting.Load() && call.c.mayBeGone() }

// KeepWaiting records that the store has not responded to the request, and reports whether the request may keep
// waiting.
func (call *Call) KeepWaiting() bool { return call.timeLeft() > 0 }

// IsWaiting reports whether a request of c is waiting for the store, or has waited and is not finished.
func (c *Conn) IsWaiting() bool { return c.waiting.Load() }

// endWaitIfDone clears c.waiting once no request from the outage is left. The caller holds c.mu.
func (c *Conn) endWaitIfDone() {
	if !c.waiting.Load() {
		return
	}
	if first := c.calls.list.First(); first == nil {
		c.waiting.Store(!c.watch.idle.Load()) // The next request may have yet to be parsed.
	} else if !c.recovered.IsZero() && first.arrival.After(c.recovered) {
		c.waiting.Store(false)
	}
}

// timeLeft marks the connection as waiting, and returns for how much longer the request may wait.
func (call *Call) timeLeft() time.Duration {
	c := call.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if call.responded || c.broken != nil {
		return 0
	}
	c.recovered = time.Time{}
	if !c.waiting.Swap(true) {
		c.wakeReader() // It must now watch for a disconnect.
	}
	if c.Closing() || c.mayBeGone() {
		return 0
	}
	return time.Until(call.waitEnd())
}

// Await blocks a postponed request until recovered is closed, and then returns true. It returns false if the request
// may wait no longer.
func (call *Call) Await(recovered <-chan struct{}) bool {
	for left := call.timeLeft(); left > 0; left = call.timeLeft() {
		select {
		case <-recovered:
			return call.KeepWaiting()
		case <-call.c.s.stopped:
		case <-time.After(min(waitPoll, left)):
		}
	}
	return false
}

// Postpone takes the place of Finish for a request whose execution has had no effect. It calls wait on a worker. If
// wait returns true, the request is executed again with a new timeout. Otherwise Postpone calls Fail.
func (call *Call) Postpone(wait func() bool) {
	call.started.Store(false)
	call.inSharedBatch = false
	call.c.s.workers.run(postponed{call, wait})
}

type postponed struct {
	*Call
	wait func() bool
}

func (p postponed) run() {
	if !p.wait() {
		p.Fail()
		return
	}
	p.c.mu.Lock()
	again := p.renew() && p.ctx.start(&p.started)
	p.c.mu.Unlock()
	if !again {
		p.fail(failure{p.request})
		return
	}
	p.request.Do(p.joinFollowers())
}

// Stopping returns a channel that is closed when the server begins to shut down.
func (c *Conn) Stopping() <-chan struct{} { return c.s.stopped }

// Closing reports whether the server is shutting down, or [Conn.End] has been called.
func (c *Conn) Closing() bool { return c.s.stopping.Load() || c.IsEnded() }

// HangUp closes the connection as a server does that stops: the responses that are ready are written, but the requests
// that are still open get no response, and those that have not started never will. Call it only if none of the open
// requests has had an effect, because clients send them again.
func (c *Conn) HangUp() {
	c.End("")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discardOpenRequests()
}

// HangUpInstead closes c in place of the response that is being encoded. The responses to earlier requests are still
// written. Later requests get no response, and may or may not take effect. Call it only from [Answer.AppendAnswer] or
// [Request.AppendFailure], and only with Config.Ordered.
func (c *Conn) HangUpInstead() {
	c.End("")
	c.out.encodedLast = true
}

// DelayClose keeps c open after [Conn.HangUpInstead] until d has passed since its latest input. Call it like
// HangUpInstead.
func (c *Conn) DelayClose(d time.Duration) { c.closeDelay = d }

// IsOnlyRequest reports whether the response that is being encoded is the only one that c owes. Call it like
// [Conn.HangUpInstead].
func (c *Conn) IsOnlyRequest() bool { return c.calls.open == 0 }

// discardOpenRequests cancels the open requests, and discards their responses and all future responses. The caller
// holds c.mu.
func (c *Conn) discardOpenRequests() {
	c.hungUp = true
	c.failBelow.Store(math.MaxUint64)
	for k := c.calls.list.First(); k != nil; {
		next := c.calls.list.Next(k)
		if k.responded {
			c.calls.list.Remove(k)
			c.calls.open--
			c.out.size -= len(*k.queuedResponse)
			c.releaseOutput(k.queuedResponse)
		} else {
			k.ctx.Cancel()
		}
		k = next
	}
}
