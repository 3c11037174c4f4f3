package command

import (
	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file decides whether a collection is stored as one flat value or as a tree of pages (see package collection).
// Handlers edit a collection in the form that it has, and Call.putCollection converts it when it has grown large.
// Operations on pages panic with a collection.Failure, which the server turns into the handler's error.

const (
	// pagedElementCost is the memory in bytes needed per element to decode or rewrite the pages that hold the element.
	pagedElementCost = 96
	// orderKeyCost is the additional memory in bytes needed per element to sort or look up elements in a tree.
	orderKeyCost = 192
)

// pages returns the pages of the collection whose record is r, or nil if r is nil or flat.
func (c *Call) pages(r *wire.Record) collection.Pages {
	if r == nil || r.Tree == 0 {
		return nil
	}
	return c.Tx.Pages(c.DB, r.Tree)
}

// decode returns a view of the hash, list, set or sorted set in r, which is a record of the selected database.
func (c *Call) decode(r *wire.Record) (view collection.Collection, err error) {
	if r.Tree == 0 {
		view, err = collection.Open(r.Type, r.Value)
	} else {
		view, err = collection.OpenPaged(r.Type, r.Value, c.pages(r))
	}
	if err != nil {
		return view, reply.CorruptValue
	}
	return view, nil
}

// flat returns r, a record of the selected database, or a copy with a flat value if r is a root.
func (c *Call) flat(r *wire.Record) (*wire.Record, error) {
	if r.Tree == 0 {
		return r, nil
	}
	size, next := collection.FlatSize(r.Type, r.Value, c.pages(r)), *r
	if size > MaxReply {
		return nil, collectionFull
	}
	if err := c.Reserve(size); err != nil {
		return nil, err
	}
	next.Value, next.Tree = collection.Flat(r.Type, r.Value, c.pages(r), MaxReply), 0
	return &next, nil
}

// putCollection stores the collection r under key, and may modify r. If the collection is stored in pages, r.Value is
// its root, and r.Tree must be the number of its tree of pages. A large flat value is converted to pages if possible.
// The collection is rejected if it exceeds both the size limit and allowed, which is usually its previous size in
// bytes. events are the write's keyspace notifications.
func (c *Call) putCollection(key []byte, r *wire.Record, allowed int, events ...notify.Code) error {
	size, drains := len(r.Value), false
	if collection.IsRoot(r.Value) {
		size = collection.FlatSize(r.Type, r.Value, c.pages(r))
		// drains marks a write that consumes data, which even a full store accepts. For a stream, that includes a write
		// that enlarges the consumer groups, because the entries could otherwise not be consumed.
		drains = c.Spec.Frees && (size <= allowed || r.Type == wire.TypeStream)
	} else if size > collection.MaxFlatSize && size <= max(allowed, c.maxCollectionSize(r.Type, true)) {
		if err := c.spread(r); err != nil {
			return err
		}
	}
	if size > max(allowed, c.maxCollectionSize(r.Type, collection.IsRoot(r.Value))) {
		return collectionFull
	}
	r.Drains = drains
	return c.putAnySize(key, r, events...)
}

// spread converts the flat collection r to pages. It leaves r unchanged if the store does not support pages, or if the
// conversion would exceed the server's memory limit.
func (c *Call) spread(r *wire.Record) error {
	pages := c.Tx.NewTree(c.DB)
	if pages == nil {
		return nil
	}
	cost := 8 * len(r.Value)
	if r.Type != wire.TypeStream {
		flat, err := collection.Open(r.Type, r.Value)
		if err != nil {
			return reply.CorruptValue
		}
		cost = pagedElementCost * flat.Len()
		if r.Type != wire.TypeList {
			cost += orderKeyCost*flat.Len() + 2*len(r.Value)
		}
	}
	defer c.ReleaseScratch(c.Scratch)
	switch err := c.Reserve(cost); err {
	case nil:
		r.Value, r.Tree = collection.Spread(r.Type, r.Value, pages), pages.Tree()
	case reply.OverMemoryLimit:
	default:
		return err
	}
	return nil
}

// putCopy stores a copy of r under key. r must be flat, which means not stored in pages. allowed and events are as for
// putCollection.
func (c *Call) putCopy(key []byte, r *wire.Record, allowed int, events ...notify.Code) error {
	if r.Type != wire.TypeString {
		if collection.IsRoot(r.Value) {
			return reply.CorruptValue
		}
		next := *r
		return c.putCollection(key, &next, allowed, events...)
	}
	if len(r.Value) > max(allowed, c.Settings.MaxValue) {
		return reply.ValueTooLarge
	}
	return c.putAnySize(key, r, events...)
}
