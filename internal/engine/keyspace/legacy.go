package keyspace

import (
	"context"
	"errors"
	"slices"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file is the fallback for legacy stores. A store is legacy if it is a custom store.Records that is not a
// store.Keyspace, or a proxy for one. It holds only strings in database 0, and writes them one at a time.
//
// The fallback supports three kinds of transaction: reads, one conditional write, and any number of unconditional
// writes. Multi-key operations are not atomic, so they are refused with Txn.Indivisible. Any other transaction fails
// with [ErrUnsupported] and has no effect.

func (s *backend) readLegacy(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, errs := make([]wire.Record, len(names)), make([]error, len(names))
	for _, n := range names {
		if n.DB != 0 {
			return nil, ErrUnsupported
		}
	}
	s.each(len(names), func(i int) {
		value := how&store.Values != 0 && (i == 0 || len(names) <= maxParallelCalls)
		r, err := s.Records.Load(ctx, []byte(names[i].Key), value)
		switch {
		case errors.Is(err, wire.NotOK):
			return
		// The record is not a Redis string, and Load supports only strings.
		case errors.Is(err, wire.OtherType):
			err = ErrUnsupported
		}
		r.LeftOut = how&store.Values != 0 && !value
		records[i], errs[i] = r, err
	})
	return records, errors.Join(errs...)
}

// commitLegacy sends each operation of c as a separate request, for an old store without multi-key commits. At most one
// operation may be a conditional write or a database flush. That operation is sent first, and the others follow
// concurrently.
func (s *backend) commitLegacy(ctx context.Context, c *commit) error {
	requests, barriers := make([]*store.Request, 0, len(c.parts)), 0
	for i := range c.parts {
		r, ok := singleRequest(&c.parts[i])
		switch {
		// A legacy store has only database 0, so flushing any other database is a no-op.
		case !ok && c.parts[i].Do == wire.DoEmpty:
			continue
		case !ok:
			return ErrUnsupported
		}
		requests = append(requests, r)
		if r.If.If != wire.Always || r.Op == store.Clear {
			last := len(requests) - 1
			requests[0], requests[last] = requests[last], requests[0]
			barriers++
		}
	}
	if barriers > 1 {
		return ErrUnsupported
	}
	for _, r := range requests[:barriers] {
		if _, err := s.doSingle(ctx, r); err != nil {
			return err
		}
	}
	rest := requests[barriers:]
	errs := make([]error, len(rest))
	s.each(len(rest), func(i int) { _, errs[i] = s.doSingle(ctx, rest[i]) })
	err := errors.Join(errs...)
	notRefused := func(err error) bool { return !errors.Is(err, store.ErrFull) }
	mayBePartlyApplied := len(requests) > 1 && (barriers > 0 || slices.ContainsFunc(errs, notRefused))
	if err != nil && mayBePartlyApplied {
		return wire.Disconnected // Some requests may have been applied, so report an unknown outcome.
	}
	return err
}

func (s *backend) countLegacy() (all [wire.Databases]store.Count, err error) {
	if s.Counter == nil {
		return all, ErrUnsupported
	}
	all[0].Records = uint64(s.Counter.Len())
	if s.Expiring != nil {
		all[0].Expiring = uint64(s.Expiring.Expiring())
	}
	return all, nil
}
