package hub

import (
	"context"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file keeps blocked clients in one FIFO queue per key. A consumer, such as BLPOP, removes the data that it finds,
// so only the first consumer of a queue is woken, and it passes the wake-up on (baton passing). An observer, such as
// XREAD, removes nothing, so all observers are woken. A waiter is parked once it has tried and found nothing.
//
//  1. A waiter joins its queues before its first attempt, and discards a pending wake-up only just before an attempt.
//     So each change is either seen by an attempt or followed by a wake-up.
//  2. An event for a key, or a gap, wakes the key's first consumer and all of its observers.
//  3. When the first consumer leaves a queue, for whatever reason, the next consumer is woken.
//  4. A consumer takes nothing from a key while a parked consumer is ahead of it in that key's queue, unless the same
//     commit serves that consumer first, or its own wait has timed out and there is enough for both. The first
//     consumer may always take, so by invariants 1 to 3 data never stays in a key for which a consumer waits.
//  5. Only the goroutine that owns a waiter executes its command. That is the waiter's own goroutine, except while the
//     waiter sleeps. Then a consumer ahead of it may claim it, to serve both in one commit.
//
// While the store delivers no events, the hub polls the versions of the keys instead.

// WaitCost is the estimated memory in bytes that a [Waiter] needs per key, excluding the key.
const WaitCost = SubscriptionCost + 256

// A Demand says what a [Waiter] wants from its keys. Waiters with different demands have separate queues.
type Demand struct {
	Kinds    wire.Kinds // the kinds of event that may end the wait
	Consumes bool       // whether the waiter removes the data that it finds
	// Class separates consumers that do not compete for the same data, such as consumers of different types.
	Class string
}

type queueName struct {
	store.Name
	Demand
}

// A queue holds the waiters that have the same demand for one key, in order of arrival.
type queue struct {
	ilist.List[place, *place]
	name         queueName
	subscription Subscription
	parked       int // the number of waiters in the queue that have tried and found nothing

	// version is the key's version at the last poll. It is valid only if polled is true.
	version uint64
	polled  bool
}

// A place is the position of a waiter in one queue.
type place struct {
	waiter *Waiter
	queue  *queue
	ilist.Links[place]
}

// A Waiter is a blocked command. Create one with [Hub.Wait].
type Waiter struct {
	Tag any // Tag is the argument of Hub.Wait.

	h      *Hub
	demand Demand
	woken  chan struct{} // holds a pending wake-up
	asleep chan struct{} // holds a token while no goroutine owns the waiter

	// The following fields are guarded by h.mu.
	places []*place
	parked bool    // whether the waiter has tried and found nothing
	source *place  // the place for which MayTake last returned true
	leader *Waiter // the waiter that has claimed this waiter, or this waiter itself
	rank   int     // the waiter's position among the waiters that its leader has claimed; 0 for the leader
}

// Wait appends a waiter to the queues of names. It sends no request. The caller owns the waiter, and must call
// [Waiter.Leave] in the end.
func (h *Hub) Wait(names []store.Name, demand Demand, tag any) *Waiter {
	w := &Waiter{Tag: tag, h: h, demand: demand, woken: make(chan struct{}, 1), asleep: make(chan struct{}, 1)}
	w.leader = w
	h.mu.Lock()
	defer h.mu.Unlock()
	joined := make(map[*queue]bool)
	for _, n := range names {
		name := queueName{n, demand}
		q := h.queues[name]
		if q == nil {
			q = &queue{name: name}
			q.subscription = Subscription{Topic: Topic{Kinds: demand.Kinds, DB: n.DB, Key: n.Key}, Tag: q}
			h.queues[name] = q
			h.waiting.activate(&q.subscription, wire.Position{})
		}
		if !joined[q] {
			p := &place{waiter: w, queue: q}
			joined[q] = true
			// The key may change and change back between two polls, and the new waiter may see the state in between.
			q.polled = false
			w.places = append(w.places, p)
			q.Push(p)
		}
	}
	return w
}

// Parked returns the number of waiters that have found nothing and still wait.
func (h *Hub) Parked() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.parked
}

// Leave removes w from its queues. The caller must own w.
func (w *Waiter) Leave() {
	h := w.h
	h.mu.Lock()
	defer h.mu.Unlock()
	w.setParked(false)
	for _, p := range w.places {
		q := p.queue
		wasFirst := q.First() == p
		q.Remove(p)
		switch {
		case q.First() == nil:
			delete(h.queues, q.name)
			h.waiting.deactivate(&q.subscription)
		case wasFirst && w.demand.Consumes:
			q.wake()
		}
	}
	w.places, w.source = nil, nil
}

// setParked marks w as parked or not. The caller holds the hub's lock.
func (w *Waiter) setParked(parked bool) {
	if w.parked == parked {
		return
	}
	delta := -1
	w.parked = parked
	if parked {
		delta = 1
	}
	w.h.parked += delta
	for _, p := range w.places {
		p.queue.parked += delta
	}
}

// Sleep parks w after an attempt that found nothing, and gives up the caller's ownership of w. The returned channel
// receives a value when w should try again. The caller must call [Waiter.Resume] before it uses w or its command again.
func (w *Waiter) Sleep() <-chan struct{} {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	w.setParked(true)
	w.h.demanded.Notify()
	w.asleep <- struct{}{}
	return w.woken
}

// Resume takes back the ownership of w. If another waiter has claimed w, Resume blocks until w is released.
func (w *Waiter) Resume() { <-w.asleep }

func (w *Waiter) wake() {
	select {
	case w.woken <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// wake wakes the first consumer or all observers of q, which is not empty.
func (q *queue) wake() {
	for p := q.First(); p != nil; p = q.Next(p) {
		p.waiter.wake()
		if q.name.Consumes {
			return
		}
	}
}

// MayTake reports whether the consumer w may take the data that it has found in the record n (invariant 4). spare is
// the number of other consumers for which w leaves enough data. w may overtake that many consumers in the queue.
func (w *Waiter) MayTake(n store.Name, spare int) bool {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	q := w.h.queues[queueName{n, w.demand}]
	if q == nil {
		return true
	}
	for p := q.First(); p != nil; p = q.Next(p) {
		switch other := p.waiter; {
		case other == w:
			w.source = p
			return true
		case other.parked && (other.leader != w.leader || other.rank > w.rank):
			spare--
			if spare < 0 {
				return false
			}
		}
	}
	return true
}

// HasCompany reports whether w shares a queue with another waiter that has already tried and found nothing.
func (w *Waiter) HasCompany() bool {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	for _, p := range w.places {
		if p.queue.parked > 1 || p.queue.parked == 1 && !w.parked {
			return true
		}
	}
	return false
}

// Source returns the record for which [Waiter.MayTake] last returned true. ok is false if there is none.
func (w *Waiter) Source() (n store.Name, ok bool) {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if w.source == nil {
		return store.Name{}, false
	}
	return w.source.queue.name.Name, true
}

// ClaimNext takes ownership of the waiter behind w in the queue of w's [Waiter.Source], and returns it. It returns nil
// if there is no such waiter or it is not asleep. The caller must own w, must execute the claimed waiter's command
// after w's and in the same commit, and must then call [Waiter.Release].
func (w *Waiter) ClaimNext() *Waiter {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if w.source == nil {
		return nil
	}
	p := w.source.queue.Next(w.source)
	if p == nil {
		return nil
	}
	select {
	case <-p.waiter.asleep:
		p.waiter.leader, p.waiter.rank = w.leader, w.rank+1
		return p.waiter
	default:
		return nil
	}
}

// Release gives up the ownership of w that [Waiter.ClaimNext] took. If finished is true, w's command has its result,
// and w is woken to deliver it.
func (w *Waiter) Release(finished bool) {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	w.leader, w.rank = w, 0
	if finished {
		w.setParked(false)
		w.wake()
	}
	w.asleep <- struct{}{}
}

// A queueListener wakes the waiters of a hub.
type queueListener struct{ h *Hub }

func (queueListener) OnEvent(s *Subscription, _ *wire.Event) {
	q := s.Tag.(*queue)
	q.polled = false
	q.wake()
}

func (l queueListener) OnGap() {
	for _, q := range l.h.queues {
		q.polled = false
		q.wake()
	}
}

func (queueListener) OnDelivered() {}

// OnRefusal does nothing. After a refusal the hub wakes all blocked clients, whose commands then check their own
// access.
func (queueListener) OnRefusal() bool { return false }

// OnFailure does nothing, because the hub then polls the keys.
func (queueListener) OnFailure() {}

// pollQueues reads the versions of the keys that have waiters, and wakes the waiters of the keys that may have changed.
// If the store does not respond, it wakes nobody, so blocked clients wait through an outage.
func (h *Hub) pollQueues() {
	h.mu.Lock()
	queues, names := make([]*queue, 0, len(h.queues)), make([]store.Name, 0, len(h.queues))
	for name, q := range h.queues {
		queues, names = append(queues, q), append(names, name.Name)
	}
	h.mu.Unlock()
	if len(names) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.Timeout)
	defer cancel()
	versions, err := h.cfg.Engine.Versions(ctx, names)
	if err != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, q := range queues {
		if !q.polled || q.version != versions[i] {
			q.version, q.polled = versions[i], true
			q.wake()
		}
	}
}
