package hub

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
)

// AnyDB as the DB of a [Topic] selects the events of all databases.
const AnyDB = wire.AnyDB

// A Topic selects events. An event that empties a database matches regardless of Key.
type Topic struct {
	Kinds  wire.Kinds
	DB     uint8  // a database number or AnyDB; for messages, 0 or keyspace.ShardDB
	Key    string // a key or a channel
	Prefix bool   // whether the topic covers all keys that begin with Key, instead of only Key
}

// Filter returns the store filter that selects the events of t.
func (t *Topic) Filter() *wire.Filter {
	return &wire.Filter{Kinds: t.Kinds, DB: t.DB, Prefix: t.Key, Exact: !t.Prefix}
}

// SubscriptionCost is the estimated memory in bytes of an active [Subscription], excluding its key.
const SubscriptionCost = 320

// A Subscription is a client's interest in one topic. The client allocates it, and must not change it while it is
// active.
type Subscription struct {
	Topic
	Tag any // Tag is for the client's own use.

	client *Client       // nil while the subscription is not active
	after  wire.Position // only later events are delivered
	epoch  uint64        // the value of Hub.epoch when the field "after" was read

	ilist.Links[Subscription] // links the subscription into the hub's index
}

// A Listener receives the events of a [Client]. Its methods are called with the hub's lock held. They must not block,
// and must not call methods of the Hub or of a Client.
type Listener interface {
	// OnEvent is called once for each subscription that matches e. It must not modify e.
	OnEvent(s *Subscription, e *wire.Event)
	// OnDelivered is called after the last call of OnEvent for one response of the store.
	OnDelivered()
	// OnGap is called if events may have been lost. The subscriptions stay active.
	OnGap()
	// OnRefusal is called if the access rules no longer allow one of the client's subscriptions. If it returns true,
	// all of the client's subscriptions end.
	OnRefusal() (end bool)
	// OnFailure is called after each failed request for events. No event has been lost yet, but events are late.
	OnFailure()
}

// A Client is a set of subscriptions with one listener. It is safe for concurrent use.
type Client struct {
	h        *Hub
	listener Listener
	// The following fields are guarded by h.mu.
	active map[*Subscription]struct{}
	closed bool
	served bool // whether the client is in Hub.served
}

// NewClient returns a client without subscriptions, whose events go to l.
func (h *Hub) NewClient(l Listener) *Client {
	return &Client{h: h, listener: l, active: make(map[*Subscription]struct{})}
}

// Subscribe activates subs, all at once and with at most one store request. They receive every event that is committed
// after their activation, and no event that was committed before the time since. The store's position is not read again
// if another call has read it after since.
//
// If confirm is not nil, it is called at the moment of activation, before any of the events, under the rules for a
// [Listener]. If Subscribe fails, it has activated nothing. The error is [wire.UnknownRequest] if the store has no
// change feed, and context.Canceled if the client or the hub has been closed.
func (c *Client) Subscribe(ctx context.Context, since time.Time, subs []*Subscription, confirm func()) error {
	h := c.h
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.beginSubscribing("")()
	present, err := h.now(ctx, since, subs)
	switch {
	case err != nil:
		return err
	case c.closed || h.ctx.Err() != nil:
		return context.Canceled
	case len(subs) > 0:
		h.startAt(present)
	}
	for _, s := range subs {
		c.activate(s, present)
	}
	if confirm != nil {
		confirm()
	}
	return nil
}

// activate adds s to the hub, unless it is active already. It receives only events after the given position. The caller
// holds the hub's lock.
func (c *Client) activate(s *Subscription, after wire.Position) {
	if s.client != nil {
		return
	}
	h := c.h
	s.client = c
	s.after = after
	s.epoch = h.epoch
	c.active[s], h.clients[c] = struct{}{}, struct{}{}
	h.index.add(s)
	h.widen(s.Topic)
	if c != h.waiting {
		h.demanded.Notify()
	}
}

// Unsubscribe ends subs. They receive no events after it has returned. It ignores subscriptions that are not active.
func (c *Client) Unsubscribe(subs ...*Subscription) {
	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	for _, s := range subs {
		c.deactivate(s)
	}
}

// deactivate removes s from the hub if it is an active subscription of c. The caller holds the hub's lock.
func (c *Client) deactivate(s *Subscription) {
	if s.client != c {
		return
	}
	h := c.h
	s.client, h.tooWide = nil, true
	h.index.remove(s)
	delete(c.active, s)
	if len(c.active) == 0 {
		delete(h.clients, c)
	}
}

// Close ends all subscriptions of c, and makes later calls of Subscribe fail. It may be called more than once.
func (c *Client) Close() {
	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	c.closed = true
	for s := range c.active {
		c.deactivate(s)
	}
}
