package keyspace

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file reads many records without a transaction, for MGET, memcached's get and pipelines of GET. One ordinary read
// of the store is atomic, and needs no validation (invariant 4 in doc.go). Test: TestLoadAllIsOneRead.

// LoadAll reads the named records for client in one atomic read. It may omit values; see wire.Record.LeftOut. If one
// ordinary read cannot name the records, LoadAll returns ErrUnsupported.
//
// LoadAll prepares the lease l for the expected values and one copy, as Expect does. The caller must charge l for the
// values that it keeps. LoadAll never waits for memory, but returns [budget.ErrBusy].
func (e *Engine) LoadAll(ctx context.Context, client *access.Client, names []store.Name,
	l *budget.Lease) ([]wire.Record, error) {
	if wide, err := codec.CheckNames(names); wide || err != nil {
		return nil, ErrUnsupported
	}
	if err := (&Txn{Names: names, Client: client}).authorize(ctx); err != nil {
		return nil, err
	}
	if err := l.Prepare(2 * e.readHint(names)); err != nil {
		return nil, err
	}
	b := e.newBatch(ctx)
	b.shared = true // A legacy store must refuse, instead of reading the records at different times.
	if mutant.SplitLoadAll {
		return b.fetchSeparately(names)
	}
	distinct, positions := e.distinct(names)
	records, err := b.fetch(distinct, store.Values)
	if err != nil || positions == nil {
		return records, err
	}
	return repeatRecords(records, positions), nil
}

// LoadFirst is like LoadAll, but returns only the records that precede the first omitted value. That may be no record.
func (e *Engine) LoadFirst(ctx context.Context, client *access.Client, names []store.Name,
	l *budget.Lease) ([]wire.Record, error) {
	records, err := e.LoadAll(ctx, client, names, l)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(records, func(r wire.Record) bool { return r.LeftOut }); i >= 0 {
		records = slices.Delete(records, i, len(records))
	}
	return records, nil
}

// distinct returns names without repetitions, and the position of each of names in that result. If no name is repeated,
// positions is nil.
func (e *Engine) distinct(names []store.Name) (distinct []store.Name, positions []int) {
	if !e.hasRepetition(names) {
		return names, nil
	}
	seen := make(map[store.Name]int)
	positions = make([]int, len(names))
	for i, n := range names {
		at, found := seen[n]
		if !found {
			at = len(distinct)
			seen[n], distinct = at, append(distinct, n)
		}
		positions[i] = at
	}
	return distinct, positions
}

// hasRepetition reports whether a name occurs twice among at most wire.MaxParts names. It uses a Bloom filter with one
// hash function, which unlike a map allocates nothing.
func (e *Engine) hasRepetition(names []store.Name) bool {
	var filter [wire.MaxParts / 4]uint64
	for i := range names {
		hash := e.hash(&names[i])
		word, bit := &filter[hash/64%uint64(len(filter))], uint64(1)<<(hash%64)
		if *word&bit != 0 && slices.Contains(names[:i], names[i]) {
			return true
		}
		*word |= bit
	}
	return false
}

// repeatRecords returns the elements of records at positions. Like a store, it omits the values that follow the first
// store.MaxRead bytes.
func repeatRecords(records []wire.Record, positions []int) []wire.Record {
	all, size := make([]wire.Record, len(positions)), 0
	for i, at := range positions {
		r := records[at]
		if size > store.MaxRead && len(r.Value) > 0 {
			r.Value, r.LeftOut = nil, true
		}
		all[i] = r
		size += len(r.Value)
	}
	return all
}

// fetchSeparately reads each record at a different time. That breaks atomicity, so it serves only mutation testing.
func (b *batch) fetchSeparately(names []store.Name) (all []wire.Record, err error) {
	for i := range names {
		one, err := b.fetch(names[i:i+1], store.Values)
		if err != nil {
			return nil, err
		}
		all = append(all, one...)
	}
	return all, nil
}
