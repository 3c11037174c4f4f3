package serve

import (
	"context"
	"math"
	"time"
)

// This file lets a request of an ordered protocol outlast its timeout, so that it can wait for a store that does not
// respond. The invariants are:
//
//  1. A request's context ends at its deadline, as always. Call.Overtime delays only the failure response.
//  2. A request that is executed again gets a new context. A context that has ended is never revived.
//  3. A request is not executed again once it has a response, or has been failed by Call.FailFollowers.
//  4. The request stays at the head of its queue while it waits, so later requests cannot overtake it.

// failsAt returns when the request gets its failure response. The caller holds the connection's mu.
func (call *Call) failsAt() time.Time {
	if call.Renews || call.Started() {
		return call.ctx.deadline.Add(call.Overtime)
	}
	return call.ctx.deadline
}

// renew gives the request a new context with a full timeout, and reports whether it did. The caller holds the
// connection's mu, and is the goroutine that will execute the request.
func (call *Call) renew() bool {
	c := call.c
	if call.responded || c.broken != nil || call.burst < c.failBelow.Load() {
		return false
	}
	call.ctx.Cancel()
	call.ctx = &Context{deadline: time.Now().Add(c.s.cfg.RequestTimeout + call.ExtraTimeout), watched: true,
		client: c.Client()}
	c.armTimer(call.ctx.deadline)
	return true
}

// isOverdue reports whether the request needs a new context before it can be executed.
func (call *Call) isOverdue() bool { return call.Renews && call.ctx.Err() == context.DeadlineExceeded }

// start marks the request as started. It returns false if the request has timed out or has been failed.
func (call *Call) start() bool {
	if call.ctx.start(&call.started) {
		return true
	}
	return call.isOverdue() && call.renewAndStart()
}

func (call *Call) renewAndStart() bool {
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	return call.renew() && call.ctx.start(&call.started)
}

// Postpone takes the place of Finish for a request whose execution has had no effect. It calls wait on a worker. If
// wait returns true, the request is executed again with a new timeout. Otherwise Postpone calls Finish.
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
	switch {
	case !p.wait():
		p.Finish()
	case !p.renewAndStart():
		p.finish(failure{p.request})
	default:
		p.request.Do(p.joinFollowers().ctx)
	}
}

// Stopping returns a channel that is closed when the server begins to shut down.
func (c *Conn) Stopping() <-chan struct{} { return c.s.stopped }

// Closing reports whether the server is shutting down, or [Conn.End] has been called.
func (c *Conn) Closing() bool { return c.s.stopping.Load() || c.farewell.Load() != nil }

// HangUp closes the connection as a server does that stops: the responses that are ready are written, but the requests
// that are still open get no response, and those that have not started never will. Call it only if none of the open
// requests has had an effect, because clients send them again.
func (c *Conn) HangUp() {
	c.End("")
	c.mu.Lock()
	defer c.mu.Unlock()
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
