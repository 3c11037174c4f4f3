package serve

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
)

// WaitQueues is the number of a server's wait queues. The Redis server uses one per database, so that a command that
// keeps failing cannot hold back the commands of other applications.
const WaitQueues = 16

// A waitQueue makes the requests that wait through an outage start in the order of their arrival, across connections.
// It lists the connections that have a waiting request, by the arrival of their oldest unfinished request.
//
//  1. A request that may wait does not take effect while another connection in the queue has an older request.
//  2. The outage ends when the store completes a request of the queue. Later arrivals wait only for the requests that
//     arrived before then, and not for each other. Otherwise a busy server would execute one request at a time forever.
//  3. A connection that neither waits for the store nor makes progress, such as that of a client that does not read its
//     responses, stops holding back the others after two timeouts.
type waitQueue struct {
	size atomic.Int64 // len(conns), so that a healthy server needs no lock

	mu    sync.Mutex
	conns []*Conn   // sorted by place.since
	ended time.Time // when the outage ended; zero while it lasts
}

// A queuePlace is a connection's entry in a waitQueue. It is changed with Conn.mu held, and its times also with
// waitQueue.mu held.
type queuePlace struct {
	queue   *waitQueue    // nil unless the connection is in a queue
	waiting atomic.Bool   // whether queue is set
	since   time.Time     // the arrival of the connection's oldest unfinished request
	active  time.Time     // when the connection last waited for the store or made progress
	first   chan struct{} // is signaled when the connection reaches the front of the queue
}

func (call *Call) waitQueue() *waitQueue { return &call.c.s.waiting[call.WaitQueue] }

// noteOutage records that the store has failed to respond to a request.
func (q *waitQueue) noteOutage() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = time.Time{}
}

// noteSuccess records that the store has completed a request of a connection in the queue.
func (q *waitQueue) noteSuccess() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ended.IsZero() {
		q.ended = time.Now()
	}
}

// outageEnd returns when the outage ended, or zero if it lasts.
func (q *waitQueue) outageEnd() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ended
}

// joinWaitQueue gives the request's connection the place that belongs to the request. The caller holds the connection's
// mu.
func (call *Call) joinWaitQueue() {
	c, p, q := call.c, &call.c.place, call.waitQueue()
	if p.queue != q {
		c.leaveWaitQueue()
		p.queue = q
		p.waiting.Store(true)
		c.wakeReader() // It must now watch for a disconnect.
	}
	if p.first == nil {
		p.first = make(chan struct{}, 1)
	}
	q.move(c, call.arrival)
}

// leaveWaitQueue gives up the connection's place, if it has one. The caller holds c.mu.
func (c *Conn) leaveWaitQueue() {
	if p := &c.place; p.queue != nil {
		p.queue.move(c, time.Time{})
		p.queue = nil
		p.waiting.Store(false)
	}
}

// move puts c at the place for the time since, or removes c if since is zero. It wakes the connection at the front.
func (q *waitQueue) move(c *Conn, since time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := &c.place
	if p.active = time.Now(); since.Equal(p.since) {
		return
	}
	q.conns = slices.DeleteFunc(q.conns, func(other *Conn) bool { return other == c })
	if p.since = since; !since.IsZero() {
		i := sort.Search(len(q.conns), func(i int) bool { return q.conns[i].place.since.After(since) })
		q.conns = slices.Insert(q.conns, i, c)
	}
	if q.size.Store(int64(len(q.conns))); len(q.conns) > 0 {
		select {
		case q.conns[0].place.first <- struct{}{}:
		default:
		}
	}
}

// hasOlder reports whether the request must wait for an older request of another connection.
func (call *Call) hasOlder() bool {
	q := call.waitQueue()
	if q.size.Load() == 0 || mutant.UnorderedWaiters {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, other := range q.conns {
		switch p := &other.place; {
		case !p.since.Before(call.arrival), !q.ended.IsZero() && p.since.After(q.ended):
			return false
		case other != call.c && time.Since(p.active) < 2*other.s.cfg.RequestTimeout+waitPoll:
			return true
		}
	}
	return false
}

// advance moves a connection of a wait queue to the place of its oldest unfinished request. It removes the connection
// if no request from the outage is left. The caller holds c.mu.
func (c *Conn) advance() {
	if c.place.queue == nil {
		return
	}
	switch first, end := c.calls.list.First(), c.place.queue.outageEnd(); {
	case first != nil && (end.IsZero() || !first.arrival.After(end)):
		first.joinWaitQueue()
	case first != nil || c.watch.idle.Load(): // Otherwise the next request has yet to be parsed.
		c.leaveWaitQueue()
	}
}
