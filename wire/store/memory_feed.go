package store

import (
	"context"
	"math/rand/v2"

	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
)

// memoryFeed holds the events of a Memory. Memory.mu guards its fields.
type memoryFeed struct {
	// ring is nil until the first call of Memory.Events. No valid position can be older than that call, so a store
	// without watchers records nothing.
	ring *feed.Ring
	// index and stamp identify the latest entry of the ring. Both increase by 1 per entry. The stamp starts at a random
	// value, so that the store refuses the positions of other stores.
	index, stamp uint64
}

// Events implements [Feed].
func (m *Memory) Events(ctx context.Context, after wire.Position,
	filters []wire.Filter) ([]wire.Event, wire.Position, error) {
	if err := codec.CheckFilters(filters); err != nil {
		return nil, after, err
	}
	ring := m.startFeed()
	if ring == nil {
		return nil, after, ErrFeedClosed
	}
	if !after.IsZero() {
		ring.Wait(ctx, after, filters)
	}
	// Taking the lock waits for a change whose events are already visible, so that later reads see that change.
	m.mu.RLock()
	now := m.feed.index
	m.mu.RUnlock()
	if ctx.Err() != nil {
		return nil, after, wire.Disconnected
	}
	if after.IsZero() {
		next, err := ring.Position(now)
		return nil, next, err
	}
	return ring.Read(ctx, after, now, filters, nil)
}

// startFeed returns the ring of events, and creates it if necessary. It returns nil if the store is closed.
func (m *Memory) startFeed() *feed.Ring {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	if m.feed.ring == nil {
		m.feed.stamp = rand.Uint64()
		m.feed.ring = feed.NewRing(feed.DefaultBytes(), m.feed.index, m.feed.stamp)
	}
	return m.feed.ring
}

// FeedStats implements [inspect.Inspector].
func (m memoryExtension) FeedStats() feed.Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.feed.ring == nil {
		return feed.Stats{}
	}
	return m.feed.ring.Stats()
}

// emit adds an event about the session or record n to the change feed. kind is the event's kind for a record, and is
// converted for a session. codes are a record's keyspace notifications.
func (m *Memory) emit(kind wire.Kinds, n itemKey, codes ...notify.Code) {
	switch {
	case m.feed.ring == nil:
	case n.isRecord():
		m.feed.ring.Add(kind, n.space-1, []byte(n.id), codes...)
	default:
		m.feed.ring.Add(feed.SessionKind(kind), 0, []byte(n.id))
	}
}

// unlock publishes the events that were recorded while m.mu was held for writing, and then releases m.mu.
func (m *Memory) unlock() {
	if f := &m.feed; f.ring != nil && f.ring.Pending() {
		f.index++
		f.stamp++
		f.ring.Commit(f.index, f.stamp)
	}
	m.mu.Unlock()
}
