package serve

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
)

// A waitQueue makes the requests that wait through an outage start in the order of their arrival, across connections.
// It lists the connections that have a waiting request, by the arrival of their oldest unfinished request.
//
//  1. A request that may wait does not take effect while another connection in the queue has an older request.
//  2. The outage ends when the store completes a request of the queue. Later arrivals wait only for the requests that
//     arrived before then, and not for each other. Otherwise a busy server would execute one request at a time forever.
//  3. A connection that neither waits for the store nor makes progress, such as that of a client that does not read its
//     responses, stops holding back the others after maxIdle.
type waitQueue struct {
	maxIdle time.Duration
	size    atomic.Int64 // len(conns), so that a healthy server needs no lock

	mu    sync.Mutex
	conns []*Conn   // sorted by place.since
	ended time.Time // when the outage ended; zero while it lasts
}

// A queuePlace is a connection's entry in the server's waitQueue. The times are guarded by waitQueue.mu.
type queuePlace struct {
	waiting atomic.Bool   // whether the connection is in the queue; changed only with Conn.mu held
	since   time.Time     // the arrival of the connection's oldest unfinished request
	active  time.Time     // when the connection last waited for the store or made progress
	first   chan struct{} // is signaled when the connection reaches the front of the queue
}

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

// put gives c the place for a request that arrived at since, or removes c if since is zero. It reports whether c was
// not in the queue before. The caller holds c.mu.
func (q *waitQueue) put(c *Conn, since time.Time) (joined bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := &c.place
	joined, p.active = !p.waiting.Swap(!since.IsZero()), time.Now()
	if since.Equal(p.since) {
		return false
	}
	if p.since = since; !joined {
		i := slices.Index(q.conns, c)
		q.conns = slices.Delete(q.conns, i, i+1)
	} else if p.first == nil {
		p.first = make(chan struct{}, 1)
	}
	if !since.IsZero() {
		i := sort.Search(len(q.conns), func(i int) bool { return q.conns[i].place.since.After(since) })
		q.conns = slices.Insert(q.conns, i, c)
	}
	if q.size.Store(int64(len(q.conns))); len(q.conns) > 0 {
		select {
		case q.conns[0].place.first <- struct{}{}:
		default:
		}
	}
	return joined
}

// hasOlder reports whether a request of c that arrived at the given time must wait for another connection.
func (q *waitQueue) hasOlder(c *Conn, arrival time.Time) bool {
	if q.size.Load() == 0 || mutant.UnorderedWaiters {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, other := range q.conns {
		switch p := &other.place; {
		case !p.since.Before(arrival), !q.ended.IsZero() && p.since.After(q.ended):
			return false
		case other != c && time.Since(p.active) < q.maxIdle:
			return true
		}
	}
	return false
}

// advance moves a connection of the wait queue to the place of its oldest unfinished request. It removes the connection
// if no request from the outage is left. The caller holds c.mu.
func (c *Conn) advance() {
	if !c.place.waiting.Load() {
		return
	}
	switch first, end := c.calls.list.First(), c.s.waiting.outageEnd(); {
	case first != nil && (end.IsZero() || !first.arrival.After(end)):
		c.s.waiting.put(c, first.arrival)
	case first != nil || c.watch.idle.Load(): // Otherwise the next request has yet to be parsed.
		c.s.waiting.put(c, time.Time{})
	}
}
