package keyspace

import (
	"context"
	"errors"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// The engine's requests to the store. When the store does not know a request, the engine falls back to the requests of
// the first release (old.go). That answer is never cached: the next request may reach an upgraded cluster.

// isUnknownRequest reports whether the store refused a request because it does not know it. Nothing has changed then.
func isUnknownRequest(err error) bool { return errors.Is(err, wire.UnknownRequest) }

// fetch reads records from the store. The fallback reads each record at a different instant, so a batch of several
// commands gets ErrNeedsUpgrade instead.
func (b *batch) fetch(names []store.Name, how store.How) ([]wire.Record, error) {
	if b.e.keyspace != nil {
		if records, err := b.e.keyspace.Read(b.ctx, names, how); !isUnknownRequest(err) {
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

// Load reads one record. It has version 0 if there is none.
func (e *Engine) Load(ctx context.Context, n store.Name) (wire.Record, error) {
	b := batch{e: e, ctx: ctx}
	records, err := b.fetch([]store.Name{n}, store.Values)
	if err != nil {
		return wire.Record{}, err
	}
	return records[0], nil
}

// send submits a commit to the store. It returns errConflict if a condition did not hold.
func (b *batch) send(c *commit) error {
	e, ctx := b.e, b.ctx
	for _, changed := range c.entries {
		if changed != nil && changed.changed {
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
	if e.keyspace != nil {
		version, err := e.keyspace.Commit(ctx, c.parts)
		switch {
		case err == nil:
			c.setVersions(version)
			return nil
		case errors.Is(err, wire.OtherVersion):
			return errConflict
		case errors.Is(err, wire.Full):
			return store.ErrFull
		case !isUnknownRequest(err):
			return err
		}
	}
	if b.shared { // The fallback is neither atomic nor ordered.
		return ErrNeedsUpgrade
	}
	return e.commitLegacy(ctx, c)
}

// request is a part as one request that any store knows. The result is false if there is none.
func singleRequest(p *wire.Part) (r *store.Request, ok bool) {
	switch {
	case p.DB != 0 || p.Type != wire.TypeString || len(p.Value) > wire.MaxValue:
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

// one commits a part as a request of its own.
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
