package keyspace

import (
	"cmp"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file changes the expiry of a record without reading or sending its value; see [wire.DoTouch]. It is safe for
// these reasons:
//
//  1. A touch is a write of a record in the read set, so it is conditional on the version that the batch read.
//     Test: TestTouchIsConditional.
//  2. The entry of a touched record may lack the value. The value is read when a transaction asks for it, and counts
//     only if the record still has that version. Test: TestSetExpiry.
//  3. If the store refuses a touch, nothing has changed. The batch is retried, and then stores the whole value.
//     Test: TestSetExpiry.

// SetExpiry gives the record named n the expiry in the fields Timeout, ExpiresAt and ExactExpiry of expiry. It does
// nothing if the record does not exist. It has the effect of Get followed by Put, but usually needs no value.
func (t *Tx) SetExpiry(n store.Name, expiry *wire.Record) error {
	b := t.b
	old, err := t.Look(n)
	if old == nil || err != nil {
		return err
	}
	e := b.entry(n)
	hasStoredValue := !e.changed || e.touched
	touch := hasStoredValue && !internalkey.IsReserved(n.Key) && b.supports(touches)
	if !touch {
		if old, err = t.Get(n); old == nil || err != nil {
			return err
		}
	}
	next := *old
	next.Timeout = expiry.Timeout
	next.ExpiresAt = expiry.ExpiresAt
	next.ExactExpiry = expiry.ExactExpiry
	if !touch {
		return t.Put(n, &next)
	}
	value, hasValue := next.Value, e.hasValue
	next.Value = nil
	if err := t.Put(n, &next); err != nil {
		return err
	}
	e.current.Value = value
	e.current.Tree = next.Tree
	e.hasValue = hasValue
	e.touched = true
	return nil
}

// touchPart returns the fields of a wire.DoTouch part that gives a record the expiry of r.
func touchPart(r *wire.Record) wire.Record {
	return wire.Record{Timeout: r.Timeout, ExpiresAt: r.ExpiresAt, ExactExpiry: r.ExactExpiry}
}

// loadTouched reads the value of the touched record e from the store.
func (b *batch) loadTouched(e *entry) error {
	names := []store.Name{e.name}
	if err := b.reserveMemory(b.e.readHint(names)); err == budget.ErrBusy || b.failed != nil {
		return cmp.Or(b.failed, err)
	}
	records, err := b.fetch(names, store.Values)
	if err != nil {
		b.failed = err
		return err
	}
	stored := entry{known: true, version: e.version, leftOut: e.leftOut}
	b.recordRead(&stored, &records[0], true)
	if b.failed != nil || !stored.hasValue {
		return cmp.Or(b.failed, b.memory.dropped, ErrMemoryLimit)
	}
	e.current.Value, e.hasValue = stored.current.Value, true
	return nil
}
