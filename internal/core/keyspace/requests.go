package keyspace

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/internal/core/resend"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file sends the engine's requests to the store. If the store does not support a request, the engine falls back to
// the single-key requests of the first release (legacy.go). The lack of support is never cached, because the next
// request may reach an upgraded cluster.

// isUnknownRequest reports whether err means that the store does not support the request. Such a request has no effect.
func isUnknownRequest(err error) bool { return errors.Is(err, wire.UnknownRequest) }

// fetch reads the named records from the store. A store of an older release cannot read several records atomically. On
// such a store, fetch fails with ErrNeedsUpgrade if the batch has several commands and needs several records.
func (b *batch) fetch(names []store.Name, how store.How) ([]wire.Record, error) {
	if b.e.keyspace != nil {
		records, err := b.e.keyspace.Read(b.ctx, names, how|store.Roots)
		if isUnknownRequest(err) && slices.ContainsFunc(names, hasWideKey) {
			err = b.wideError(err)
		}
		if !isUnknownRequest(err) {
			for i := range records {
				if how&store.Values != 0 && !records[i].LeftOut {
					b.e.noteSize(names[i], len(records[i].Value))
				}
			}
			return records, err
		}
	}
	b.legacyStore = true
	if b.shared && len(names) > 1 {
		return nil, ErrNeedsUpgrade
	}
	return b.e.readLegacy(b.ctx, names, how)
}

// Load reads the record named n for client, which may be nil. The returned record has version 0 if the key does not
// exist.
func (e *Engine) Load(ctx context.Context, client *access.Client, n store.Name) (wire.Record, error) {
	rights, err := client.Rights(ctx)
	if err == nil {
		err = rights.Record(n.DB, n.Key, access.Read)
	}
	if err != nil {
		return wire.Record{}, err
	}
	b := batch{e: e, ctx: ctx}
	if err := b.checkName(n); err != nil {
		return wire.Record{}, err
	}
	records, err := b.fetch([]store.Name{n}, store.Values)
	if err == errNotWide {
		err = ErrKeyLength
	}
	if err != nil {
		return wire.Record{}, err
	}
	return records[0], nil
}

// send submits c to the store. It returns errConflict if one of c's version conditions failed.
func (b *batch) send(c *commit) error {
	write := newWrite(b.running)
	err := b.sendWith(resend.With(b.ctx, write), c)
	b.inDoubt = resend.NoResponse(err) && !write.Unsent()
	return err
}

// sendWith sends c in the simplest request that can hold it.
func (b *batch) sendWith(ctx context.Context, c *commit) error {
	e := b.e
	for _, changed := range c.entries {
		if changed != nil && changed.changed && !changed.touched {
			e.noteSize(changed.name, changed.writtenSize())
		}
	}
	if len(c.parts) == 1 {
		if r, ok := singleRequest(&c.parts[0]); ok {
			version, err := e.doSingle(ctx, r)
			if err == nil {
				c.setVersions(version)
			}
			return err
		}
	}
	if c.wide {
		version, err := b.commitWide(ctx, c.parts)
		if err == nil {
			c.setVersions(version)
		}
		return err
	}
	if e.keyspace != nil {
		version, err := e.keyspace.Commit(ctx, c.parts)
		if err == nil {
			c.setVersions(version)
		}
		if !isUnknownRequest(err) {
			return commitError(err)
		}
	}
	// Reject a batch of several commands, because the fallback for older stores is neither atomic nor ordered.
	if b.shared {
		return ErrNeedsUpgrade
	}
	return e.commitLegacy(b.ctx, c) // A resend.Write cannot describe several requests.
}

// commitError converts an error of the store's Commit method to the engine's error.
func commitError(err error) error {
	switch {
	case errors.Is(err, wire.OtherVersion):
		return errConflict
	case errors.Is(err, wire.Full):
		return store.ErrFull
	case errors.Is(err, wire.OtherType):
		return errNeedsValue
	}
	return err
}

// singleRequest converts the operation p of a commit into a single-key request that stores of every release support. ok
// is false if there is no equivalent request.
func singleRequest(p *wire.Part) (r *store.Request, ok bool) {
	plain := *p
	plain.Notifications = nil
	switch {
	case p.DB != 0 || p.Type != wire.TypeString || len(p.Value) > wire.MaxValue, plain.IsWide(),
		!hasDefaultNotifications(p):
		return nil, false
	case p.Do == wire.DoStore:
		return store.PutRequest(p.Key, &p.Record, p.If), true
	case p.Do == wire.DoErase:
		return &store.Request{Op: store.Erase, ID: p.Key, If: p.If}, true
	case p.Do == wire.DoEmpty:
		return &store.Request{Op: store.Clear}, true
	}
	return nil, false
}

// doSingle executes the write r as a standalone store request. It returns errConflict if r's condition failed.
func (e *Engine) doSingle(ctx context.Context, r *store.Request) (version uint64, err error) {
	result := store.Do(ctx, e.store, r)
	var status wire.Status
	errors.As(result.Err, &status)
	switch {
	case result.Err == nil, r.Op == store.Erase && r.If.If == wire.Always && status == wire.NotOK:
		return result.Version, nil
	case r.Op != store.Clear && (status == wire.NotOK || status == wire.MatchingSession || status == wire.OtherVersion):
		return 0, errConflict
	}
	return 0, result.Err
}

func (e *Engine) scan(ctx context.Context, db uint8, cursor uint64, count int, prefix string) (found []store.Found,
	next uint64, err error) {
	if e.keyspace != nil {
		if found, next, err = e.keyspace.Scan(ctx, db, cursor, count, []byte(prefix)); !isUnknownRequest(err) {
			return found, next, err
		}
	}
	return nil, 0, ErrNeedsUpgrade
}

func (e *Engine) count(ctx context.Context) (all [wire.Databases]store.Count, err error) {
	if e.keyspace != nil {
		if all, err = e.keyspace.Count(ctx); !isUnknownRequest(err) {
			return all, err
		}
	}
	return e.countLegacy()
}
