package hub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file deals with the cluster's access rules; see package access.
//
// On a node, the hub gets all events, and its listeners decide what each client may see. The hub confirms the rules
// before it delivers events, and reports when they have changed.
//
// On a proxy, the nodes omit the events that the proxy may not see, and refuse a request for events if one of its
// filters can match only such events. The hub then finds the subscriptions to blame, and keeps its position for the
// others.

// suspicion is the time after a refused request for events during which the hub is careful: it asks the store whether a
// new subscription or blocked command is allowed before it adds the subscription to its shared filter. A client that
// keeps repeating a forbidden command would otherwise hold up the events of all other clients.
const suspicion = time.Minute

// isSuspicious reports whether the store has recently refused a request for events. The caller holds h.mu.
func (h *Hub) isSuspicious() bool { return time.Since(h.refused) < suspicion }

// confirmRules waits until the node has confirmed its access rules with the leader. If the rules have changed, it calls
// Config.OnRulesChanged and wakes all blocked clients.
func (h *Hub) confirmRules(ctx context.Context) error {
	if h.cfg.Guard == nil {
		return nil
	}
	policy, err := h.cfg.Guard.Await(ctx)
	if err == nil && policy != h.policy {
		if h.policy != nil || !policy.IsZero() {
			h.cfg.OnRulesChanged()
			h.wakeAll()
			h.Counts.renewAfter(0) // The nodes may now store a proxy's counts under other keys.
		}
		h.policy = policy
	}
	return err
}

// wakeAll makes every blocked client repeat its command. The command fails if the access rules no longer allow it.
func (h *Hub) wakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, q := range h.queues {
		for p := q.First(); p != nil; p = q.Next(p) {
			p.waiter.wake()
		}
	}
}

// CheckKeys returns wire.Denied if the access rules are likely to forbid watching the named records. Call it before
// [Hub.Wait]. It asks the store only if the store has recently refused a request for events.
func (h *Hub) CheckKeys(ctx context.Context, names []store.Name) error {
	h.mu.Lock()
	suspicious := h.isSuspicious()
	h.mu.Unlock()
	if suspicious {
		ctx, cancel := context.WithTimeout(ctx, h.cfg.Timeout)
		defer cancel()
		if _, err := h.cfg.Engine.Versions(ctx, names); errors.Is(err, wire.Denied) {
			return wire.Denied
		}
	}
	return nil
}

// coveringFilters returns store filters that cover subs.
func coveringFilters(subs []*Subscription) []wire.Filter {
	f := newFilter()
	for _, s := range subs {
		f.add(s.Topic)
	}
	return f.filters
}

// handleRefusal is called when the access rules have forbidden the hub's request for events. It wakes the blocked
// clients, whose commands then check their own access. It notifies the clients whose subscriptions are forbidden, and
// removes the subscriptions that have ended from the hub's filter.
func (h *Hub) handleRefusal() {
	h.wakeAll()
	h.mu.Lock()
	again := time.Since(h.refused) < 2*retryInterval
	h.refused = time.Now()
	clients := slices.DeleteFunc(slices.Collect(maps.Keys(h.clients)), func(c *Client) bool { return c == h.waiting })
	h.mu.Unlock()
	h.blame(clients)
	if again {
		// The previous request was refused too, so a forbidden subscription is still active.
		h.fail()
	} else {
		wait.For(h.ctx, retryInterval)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.narrow()
}

// blame finds the clients whose subscriptions the access rules forbid, and calls their OnRefusal. It searches by
// bisection, with one request to the store per step.
func (h *Hub) blame(clients []*Client) {
	var subs []*Subscription
	h.mu.Lock()
	for _, c := range clients {
		subs = slices.AppendSeq(subs, maps.Keys(c.active))
	}
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.Timeout)
	defer cancel()
	if len(subs) == 0 {
		return
	}
	if _, _, err := h.feed.Events(ctx, wire.Position{}, coveringFilters(subs)); !errors.Is(err, wire.Denied) {
		return
	}
	if half := len(clients) / 2; half > 0 {
		h.blame(clients[:half])
		h.blame(clients[half:])
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := clients[0]; !c.closed && c.listener.OnRefusal() {
		for s := range c.active {
			c.deactivate(s)
		}
	}
}
