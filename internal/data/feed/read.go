package feed

import (
	"context"
	"encoding/binary"
	"sort"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// maxComparisons limits how many times one read compares an event with a filter. A read that reaches the limit returns
// early, and the watcher continues with its next request.
const maxComparisons = 1 << 21

// A cursor iterates over the events of a ring, up to the entry with the index upTo.
type cursor struct {
	r    *Ring
	upTo uint64
	at   wire.Position // position of the latest record that the cursor has passed
	rest []byte        // records of the current chunk that follow that record
	next *chunk
	event
}

// seek returns a cursor that is at or shortly before the position p. If p is before the floor, the cursor is at the
// floor. seek returns wire.Disconnected if the ring is closed.
func (r *Ring) seek(p wire.Position, upTo uint64) (cursor, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := cursor{r: r, upTo: upTo, at: r.last}
	if r.closed {
		return c, wire.Disconnected
	}
	if len(r.chunks) > 0 && p.Compare(r.last) < 0 {
		i := sort.Search(len(r.chunks), func(i int) bool { return r.chunks[i].start.Compare(p) > 0 })
		c.next = r.chunks[max(i-1, 0)]
		c.at = c.next.start
	}
	return c, nil
}

// advance moves c past the next record, and reports whether there was one. If the record is an event, c.event holds the
// event. If it is the start of an entry, c.at.Number is 0.
func (c *cursor) advance() bool {
	if len(c.rest) == 0 && c.next != nil {
		c.r.mu.Lock()
		c.rest, c.next = c.next.buf, c.next.next
		c.r.mu.Unlock()
	}
	switch {
	case len(c.rest) == 0:
		return false
	case c.rest[0] != entryTag:
		c.rest = c.rest[c.decode(c.rest):]
		c.at.Number++
		return c.at.Index <= c.upTo
	}
	index := binary.LittleEndian.Uint64(c.rest[1:])
	if index > c.upTo {
		return false
	}
	c.at, c.rest = wire.Position{Index: index, Stamp: binary.LittleEndian.Uint64(c.rest[9:])}, c.rest[entrySize:]
	return true
}

// skipTo moves c past all records up to the position p. It reports whether p belongs to the ring's history and the ring
// holds all events after p.
func (c *cursor) skipTo(p wire.Position) bool {
	if c.at.Compare(p) > 0 {
		// p is before the floor. If it has the floor's stamp, it differs only by indexes that have no entry.
		return c.at.Stamp == p.Stamp && p.Number == endOfEntry
	}
	for ahead := *c; ahead.advance() && ahead.at.Compare(p) <= 0; {
		*c = ahead
	}
	return c.at.Stamp == p.Stamp
}

// Position returns the position at the end of the latest entry whose index is at most upTo. It returns
// wire.Disconnected if that entry is before the floor, or if the ring is closed.
func (r *Ring) Position(upTo uint64) (wire.Position, error) {
	p := wire.Position{Index: upTo, Number: endOfEntry}
	c, err := r.seek(p, upTo)
	if err != nil || c.at.Index > upTo {
		return wire.Position{}, wire.Disconnected
	}
	c.skipTo(p)
	c.at.Number = endOfEntry
	return c.at, nil
}

type smallOnlyKey struct{}

// SmallOnly returns a context with which a request for events fails with wire.DataRange instead of returning more than
// codec.MaxSmallEventBytes. Use it until the memory for a large result is reserved.
func SmallOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, smallOnlyKey{}, true)
}

// IsSmallOnly reports whether ctx was derived from a result of [SmallOnly].
func IsSmallOnly(ctx context.Context) bool { return ctx.Value(smallOnlyKey{}) != nil }

// A Selector reports whether a watcher may learn of an event. It must be fast. A nil Selector selects all events.
type Selector func(kind wire.Kinds, db uint8, key string) bool

type selectorKey struct{}

// Select returns a context with which a request for events ignores the events that s does not select. Such an event
// affects neither the response nor its timing.
func Select(ctx context.Context, s Selector) context.Context {
	return context.WithValue(ctx, selectorKey{}, s)
}

func selectorOf(ctx context.Context) Selector {
	s, _ := ctx.Value(selectorKey{}).(Selector)
	return s
}

// matches reports whether s and one of the filters select e.
func (s Selector) matches(filters []wire.Filter, e *event) bool {
	return wire.MatchesAny(filters, e.kind, e.db, e.key) && (s == nil || s(e.kind, e.db, string(e.key)))
}

// An Opener decrypts the sealed data of a message. It must not modify data.
type Opener func(db uint8, channel, data []byte) ([]byte, error)

// Read returns the events after the position after that match any of the filters, and the position to continue from. It
// ignores entries whose index exceeds upTo, and keeps within the limits of a WATCH response. It does not wait,
// and uses ctx only for [SmallOnly] and [Select].
//
// upTo must be the index of the store's latest change at some time during the request, and the ring must have been
// given all entries up to that index. Read returns wire.Missed if after is beyond upTo, is before the floor, or comes
// from another history.
//
// open is called for sealed messages, and may be nil if there are none. If it fails, Read returns the events before
// that message, or open's error if there are none.
func (r *Ring) Read(ctx context.Context, after wire.Position, upTo uint64, filters []wire.Filter, open Opener) (
	events []wire.Event, next wire.Position, err error) {
	events, next, _, err = r.scan(ctx, after, upTo, filters, codec.MaxEvents, open)
	if err == wire.Missed {
		r.mu.Lock()
		r.stats.Missed++
		r.mu.Unlock()
	}
	return events, next, err
}

// scan is like Read, but returns at most maxEvents events. more reports that it stopped before the last entry.
func (r *Ring) scan(ctx context.Context, after wire.Position, upTo uint64, filters []wire.Filter, maxEvents int,
	open Opener) (events []wire.Event, next wire.Position, more bool, err error) {
	c, err := r.seek(after, upTo)
	if err != nil {
		return nil, after, false, err
	}
	if after.Index > upTo || !c.skipTo(after) {
		return nil, after, false, wire.Missed
	}
	var size, comparisons int
	kinds := codec.KindsOf(filters)
	smallOnly := IsSmallOnly(ctx)
	selector := selectorOf(ctx)
	for next = after; c.advance(); next = c.at {
		if c.at.Number == 0 || c.kind&kinds == 0 {
			continue
		}
		comparisons += len(filters)
		if comparisons > maxComparisons {
			return events, next, true, nil
		}
		if !selector.matches(filters, &c.event) {
			continue
		}
		if c.kind != wire.Published && kinds&wire.Notified == 0 {
			c.data = nil // The watcher has not asked for keyspace notifications.
		}
		size += codec.EventSize(len(c.key), len(c.data))
		if len(events) == maxEvents || len(events) > 0 && size > codec.MaxEventBytes {
			return events, next, true, nil
		}
		if size > codec.MaxSmallEventBytes && smallOnly {
			return nil, after, false, wire.DataRange
		}
		if c.sealed {
			if c.data, err = open(c.db, c.key, c.data); err != nil && len(events) == 0 {
				return nil, after, false, err
			} else if err != nil {
				return events, next, true, nil
			}
		}
		events = append(events, wire.Event{Position: c.at, Kind: c.kind, DB: c.db, Key: string(c.key), Data: c.data})
	}
	next.Number = endOfEntry
	return events, next, false, nil
}
