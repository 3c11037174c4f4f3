package serve

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// This file implements pushes: messages that the server sends to a client without a request.
//
//  1. Conn.Push never blocks, and takes only locks under which no other code runs. So it may be called under any lock,
//     even from Answer.AppendAnswer of any connection.
//  2. A push is never written inside a response or another push, and a connection's pushes keep their order.
//  3. A push is written behind every response that has reached the output buffer, including the response whose
//     AppendAnswer makes the push. It is written before every response that reaches the output buffer later, unless it
//     is held back (Conn.HoldPushes). With Config.Ordered, a response reaches the output buffer once all earlier
//     requests have their responses.
//  4. A client receives a prefix of its pushes. If one is discarded, so are all later ones, and the connection closes.
//  5. A queued push refers to its Payload, which all receivers share. Only the bytes of the current write are copied.
//  6. One goroutine per server writes pushes, without blocking (pusher.go). A write that would block is handed to a
//     worker, so a slow client delays nobody else.

const (
	// MaxPushBacklog is the maximum size in bytes of the pushes that may wait for one client.
	MaxPushBacklog = 32 << 20
	// pushCost is the memory in bytes charged for each queued push, in addition to its payload.
	pushCost = 64
)

var errSlowReceiver = errors.New("slow subscriber: too many messages are waiting to be read")

// A Payload is the immutable body of a push. Any number of connections may share it.
type Payload struct {
	data []byte
	refs atomic.Int32 // the number of queued pushes that refer to the payload
}

// NewPayload returns a Payload that takes ownership of data.
func NewPayload(data []byte) *Payload { return &Payload{data: data} }

// A push is a queued message, which consists of head followed by body.
type push struct {
	head string
	body *Payload
}

// backlogSize returns the number of bytes with which p counts toward MaxPushBacklog.
func (p push) backlogSize() int64 { return int64(pushCost + len(p.head) + len(p.body.data)) }

// A pushQueue holds a connection's pushes until they are moved to its output buffer.
type pushQueue struct {
	// pending is true if pushes has elements or holding is set. It lets responses skip the lock.
	pending atomic.Bool
	// backlog is the total backlogSize of the connection's unwritten pushes, here and in the output buffer.
	backlog atomic.Int64

	mu     sync.Mutex
	pushes []push
	// holding is true between Conn.HoldPushes and the next response. The pushes from the index heldFrom on are held.
	holding   bool
	heldFrom  int
	scheduled bool // whether the connection is on the pusher's list
	used      bool // whether the connection has ever had a push
	closed    bool // whether further pushes are discarded
	slow      bool // whether the client has been found too slow
}

func (q *pushQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
}

// Push queues head followed by body as one message to the client. It never blocks, and may be called from any
// goroutine.
//
// If more than MaxPushBacklog bytes would wait, the queued pushes are discarded and the connection ends. The same
// happens to the connections with the largest backlogs if the server lacks memory.
func (c *Conn) Push(head string, body *Payload) {
	q, p := &c.pushes, push{head, body}
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return
	}
	if q.backlog.Add(p.backlogSize()) > MaxPushBacklog {
		q.closed = true
	}
	size := pushCost
	if body.refs.Add(1) == 1 {
		size += cap(body.data)
	}
	c.s.pusher.memory.Add(int64(size))
	q.pushes, q.used = append(q.pushes, p), true
	q.pending.Store(true)
	schedule := !q.scheduled
	q.scheduled = true
	if q.closed {
		c.markSlow()
	}
	q.mu.Unlock()
	if schedule {
		c.s.pusher.schedule(c)
	}
}

// HoldPushes makes all later pushes wait behind the next response. Call it before a request starts a flow of pushes
// that must follow the request's response. If an earlier request is in flight, the pushes wait only for that request's
// response. HoldPushes never blocks.
func (c *Conn) HoldPushes() {
	q := &c.pushes
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.holding {
		q.holding, q.heldFrom = true, len(q.pushes)
		q.pending.Store(true)
	}
}

// CancelHeldPushes discards the pushes that HoldPushes has held back so far. Call it if the flow of pushes ends again
// before the response.
func (c *Conn) CancelHeldPushes() {
	q := &c.pushes
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.holding {
		c.releasePushes(q.pushes[q.heldFrom:])
		q.pushes = q.pushes[:q.heldFrom]
	}
}

// collectPushes moves the queued pushes that are not held back to the output buffer. If beforeResponse is true, a
// response follows immediately, which ends the effect of HoldPushes. The caller holds c.mu.
func (c *Conn) collectPushes(beforeResponse bool) {
	q := &c.pushes
	if !q.pending.Load() || c.broken != nil {
		return
	}
	q.mu.Lock()
	ready := q.pushes
	q.pushes = nil
	if q.holding {
		q.pushes = ready[q.heldFrom:]
		ready = slices.Clip(ready[:q.heldFrom])
		q.heldFrom = 0
		q.holding = !beforeResponse
	}
	q.pending.Store(q.holding || len(q.pushes) > 0)
	q.mu.Unlock()
	if len(ready) == 0 {
		return
	}
	o := &c.out
	o.seal()
	if last := len(o.full) - 1; last >= 0 && o.full[last].responses == nil {
		o.full[last].pushes = append(o.full[last].pushes, ready...)
	} else {
		o.full = append(o.full, segment{pushes: ready})
	}
}

// copyPushes appends the pushes at the start of the output buffer to the bytes that are about to be written, until
// those reach flushSize. The caller holds c.mu.
func (c *Conn) copyPushes() {
	o := &c.out
	out := *o.writing
	pushes := o.full[0].pushes
	done := 0
	for done < len(pushes) && len(out) < flushSize {
		p := pushes[done]
		if o.pushOffset == 0 {
			out, o.pushOffset = append(out, p.head...), len(p.head)
		}
		rest := p.body.data[o.pushOffset-len(p.head):]
		n := min(len(rest), max(0, flushSize-len(out)))
		out = append(out, rest[:n]...)
		o.pushOffset += n
		if n == len(rest) {
			done++
			o.pushOffset = 0
		}
	}
	c.s.counters.untaken.Add(int64(len(out) - len(*o.writing)))
	*o.writing = out
	c.releasePushes(pushes[:done])
	o.full[0].pushes = pushes[done:]
	if done == len(pushes) {
		o.dropFirst()
	}
}

// discardPushes discards the connection's unwritten pushes, and refuses later ones. It keeps a push that is partly
// written. The caller holds c.mu.
func (c *Conn) discardPushes() {
	q, o := &c.pushes, &c.out
	q.mu.Lock()
	c.releasePushes(q.pushes)
	q.pushes = nil
	q.heldFrom = 0
	q.closed = true
	q.mu.Unlock()
	for i := range o.full {
		pushes, keep := o.full[i].pushes, 0
		if i == 0 && o.pushOffset > 0 {
			keep = 1
		}
		c.releasePushes(pushes[keep:])
		o.full[i].pushes = slices.Clone(pushes[:keep])
	}
	o.full = slices.DeleteFunc(o.full, func(s segment) bool { return s.responses == nil && len(s.pushes) == 0 })
}

// releasePushes releases the memory of pushes that have been written or discarded, and clears the slice.
func (c *Conn) releasePushes(pushes []push) {
	var backlog, memory int64
	for _, p := range pushes {
		backlog, memory = backlog+p.backlogSize(), memory+pushCost
		if p.body.refs.Add(-1) == 0 {
			memory += int64(cap(p.body.data))
		}
	}
	clear(pushes)
	c.pushes.backlog.Add(-backlog)
	c.s.pusher.release(memory)
}

// markSlow counts the connection as a slow receiver of pushes, unless it has been counted already. The caller holds
// c.pushes.mu.
func (c *Conn) markSlow() {
	if !c.pushes.slow {
		c.pushes.slow = true
		c.s.pusher.slowReceivers.Add(1)
	}
}

// countSlowReceiver counts a connection whose write has timed out as a slow receiver, if it has had pushes.
func (c *Conn) countSlowReceiver() {
	c.pushes.mu.Lock()
	defer c.pushes.mu.Unlock()
	if c.pushes.used {
		c.markSlow()
	}
}

// endSlow discards the pushes of a client that does not keep up with them, and ends its connection. The caller holds
// c.mu.
func (c *Conn) endSlow() {
	if c.broken == nil && c.farewell.Load() == nil {
		c.s.counters.stalled.Add(1)
		c.logClosed(errSlowReceiver, "bytes", c.pushes.backlog.Load())
	}
	c.End("")
	c.discardPushes()
}

// flushPushes writes as many of the queued pushes as it can without blocking, and leaves the rest to a worker.
func (c *Conn) flushPushes() {
	q := &c.pushes
	q.mu.Lock()
	q.scheduled = false
	slow := q.slow
	q.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if slow {
		c.endSlow()
	}
	if !c.writer.FlushNow() {
		c.s.workers.run(flushTask{c})
	}
}
