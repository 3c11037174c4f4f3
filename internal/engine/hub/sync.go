package hub

import (
	"context"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file orders changes of subscriptions with respect to the store's events and the server's other commands.

// maxSnapshotAge is how long a position that was read from the store may be reused.
const maxSnapshotAge = time.Second

// A snapshot is the store's position at some time after the time "asked".
type snapshot struct {
	position wire.Position
	asked    time.Time
}

// now returns a position that the store's change feed had at some time after since. The position belongs to the current
// epoch (see Hub.epoch). The caller holds h.mu, which is released during any wait for the store. If a request is
// needed, the error is wire.Denied if the access rules forbid the events of subs.
func (h *Hub) now(ctx context.Context, since time.Time, subs []*Subscription) (wire.Position, error) {
	isRecent := h.present.asked.After(since) && time.Since(h.present.asked) <= maxSnapshotAge
	mayBeDenied := len(subs) > 0 && h.isSuspicious()
	if isRecent && !mayBeDenied {
		return h.present.position, nil
	}
	for {
		epoch, asked := h.epoch, time.Now()
		h.mu.Unlock()
		_, position, err := h.feed.Events(ctx, wire.Position{}, coveringFilters(subs))
		h.mu.Lock()
		if err != nil {
			return position, err
		}
		if epoch == h.epoch {
			if asked.After(h.present.asked) {
				h.present = snapshot{position, asked}
			}
			return position, nil
		}
	}
}

// Sync waits until every event that was committed before the time since has been delivered to the active subscriptions.
// It returns [store.ErrMissed] if the hub loses its position meanwhile.
func (h *Hub) Sync(ctx context.Context, since time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	goal, err := h.now(ctx, since, nil)
	if err != nil || !h.running {
		return err
	}
	h.startAt(goal)
	h.syncing++
	h.demanded.Notify()
	defer func() { h.syncing-- }()
	for epoch := h.epoch; h.running && h.delivered.Compare(goal) < 0; {
		if h.longPolling {
			h.abandonRequest()
		}
		if h.progress == nil {
			h.progress = make(chan struct{})
		}
		progress := h.progress
		h.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
			err = ctx.Err()
		case <-h.ctx.Done():
			err = h.ctx.Err()
		}
		h.mu.Lock()
		if err != nil {
			return err
		}
		if epoch != h.epoch {
			return store.ErrMissed
		}
	}
	return nil
}

// setDelivered records that all events up to p have been delivered, and wakes the callers of Sync. The caller holds
// h.mu.
func (h *Hub) setDelivered(p wire.Position) {
	h.delivered = p
	if h.progress != nil {
		close(h.progress)
		h.progress = nil
	}
}

// A pendingSubscription is a call of Client.Subscribe that has not returned yet, or a hold from Hub.HoldWrites.
type pendingSubscription struct {
	began time.Time
	only  string // if not empty, the name of the only client whose writes wait
	done  chan struct{}
	ilist.Links[pendingSubscription]
}

// beginSubscribing registers a pendingSubscription, and returns the function that ends the registration. The
// caller holds h.mu during both calls.
func (h *Hub) beginSubscribing(only string) (end func()) {
	p := &pendingSubscription{began: time.Now(), only: only, done: make(chan struct{})}
	h.pending.Push(p)
	h.pendingCount.Add(1)
	return func() {
		h.pending.Remove(p)
		h.pendingCount.Add(-1)
		close(p.done)
	}
}

// HoldWrites makes [Hub.AwaitSubscriptions] wait as if a call of [Client.Subscribe] had begun, until release is called.
// release may be called more than once, from any goroutine. Unless only is empty, the hold applies only to the client
// with that name.
func (h *Hub) HoldWrites(only string) (release func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	end := h.beginSubscribing(only)
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		end()
	})
}

// AwaitSubscriptions blocks until the calls of [Client.Subscribe] that began no later than arrival have returned.
//
// A server calls it before it executes a write of the named client. Some clients, such as Celery, send SUBSCRIBE
// without waiting for the response, and then use another connection for the write that leads to the awaited message.
// That write must not overtake the subscription, which could otherwise happen during a failover.
func (h *Hub) AwaitSubscriptions(arrival time.Time, client string) {
	for h.pendingCount.Load() > 0 {
		h.mu.Lock()
		oldest := h.pending.First()
		for oldest != nil && oldest.only != "" && oldest.only != client {
			oldest = h.pending.Next(oldest)
		}
		h.mu.Unlock()
		if oldest == nil || oldest.began.After(arrival) {
			return
		}
		<-oldest.done
	}
}
