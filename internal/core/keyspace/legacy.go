package keyspace

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A store of the first release, or a cluster that has a node of it, knows strings of database 0, and changes them one
// by one. So what reads them, and what changes one of them or depends on none, takes place there too, though not at one
// moment. All else is refused with [ErrNeedsUpgrade]; nothing has changed then.

func (e *Engine) readLegacy(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, errs := make([]wire.Record, len(names)), make([]error, len(names))
	for _, n := range names {
		if n.DB != 0 {
			return nil, ErrNeedsUpgrade
		}
	}
	e.Each(len(names), func(i int) {
		value := how&store.Values != 0 && (i == 0 || len(names) <= maxParallelCalls)
		r, err := e.store.Load(ctx, []byte(names[i].Key), value)
		switch {
		case errors.Is(err, wire.NotOK):
			return
		case errors.Is(err, wire.OtherType): // whose type is not known here
			err = ErrNeedsUpgrade
		}
		r.LeftOut = how&store.Values != 0 && !value
		records[i], errs[i] = r, err
	})
	return records, errors.Join(errs...)
}

// commitLegacy sends the parts of c as separate requests. At most one of them may be a barrier, which is a change with a
// condition or a flush. The barrier goes first, and the other requests follow concurrently.
func (e *Engine) commitLegacy(ctx context.Context, c *commit) error {
	requests, barriers := make([]*store.Request, 0, len(c.parts)), 0
	for i := range c.parts {
		r, ok := singleRequest(&c.parts[i])
		switch {
		case !ok && c.parts[i].Do == wire.DoEmpty: // there is no other database than 0
			continue
		case !ok:
			return ErrNeedsUpgrade
		}
		requests = append(requests, r)
		if r.If.If != wire.Always || r.Op == store.Clear {
			last := len(requests) - 1
			requests[0], requests[last] = requests[last], requests[0]
			barriers++
		}
	}
	if barriers > 1 {
		return ErrNeedsUpgrade
	}
	for _, r := range requests[:barriers] {
		if _, err := e.doSingle(ctx, r); err != nil {
			return err
		}
	}
	rest := requests[barriers:]
	errs := make([]error, len(rest))
	e.Each(len(rest), func(i int) { _, errs[i] = e.doSingle(ctx, rest[i]) })
	err := errors.Join(errs...)
	notRefused := func(err error) bool { return !errors.Is(err, store.ErrFull) }
	if err != nil && len(requests) > 1 && (barriers > 0 || slices.ContainsFunc(errs, notRefused)) {
		return wire.Disconnected // Some requests may have been applied (invariant 6).
	}
	return err
}

func (e *Engine) countLegacy() (all [wire.Databases]store.Count, err error) {
	c, ok := e.store.(store.Counter)
	if !ok {
		return all, ErrNeedsUpgrade
	}
	all[0].Records = uint64(c.Len())
	if x, ok := e.store.(interface{ Expiring() int }); ok {
		all[0].Expiring = uint64(x.Expiring())
	}
	return all, nil
}
