package keyspace

import (
	"context"
	"errors"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file sends wide requests: requests with pages, empty or long keys, or more than wire.MaxParts records (see
// store.Wide). The engine asks the store before its first wide request, and remembers only a positive answer. If the
// store rejects a wide request anyway, the batch is retried within the limits of older stores.

// errNotWide means that the store rejected a wide request, which had no effect.
var errNotWide = errors.New("the store does not support wide requests")

// isWide reports whether the batch may send wide requests. If the store does not respond, the batch fails.
func (b *batch) isWide() bool {
	if b.retry.narrow || b.e.keyspace == nil {
		return false
	}
	if b.e.wide.Load() {
		return true
	}
	wide, ok := b.e.keyspace.(store.Wide)
	if !ok || b.failed != nil {
		return false
	}
	switch err := wide.CheckWide(b.ctx); {
	case err == nil:
		b.e.wide.Store(true)
		return true
	case isUnknownRequest(err):
		b.retry.narrow = true
	default:
		b.failed = err
	}
	return false
}

func hasWideKey(n store.Name) bool { return wire.IsWideKey(n.Key) }

// checkName returns ErrKeyLength if the store cannot hold a record named n.
func (b *batch) checkName(n store.Name) error {
	switch {
	case !hasWideKey(n), len(n.Key) <= wire.MaxWideKey && b.isWide():
		return nil
	case b.failed != nil:
		return b.failed
	}
	return ErrKeyLength
}

// wideError converts the error of a wide request.
func (b *batch) wideError(err error) error {
	if !isUnknownRequest(err) {
		return err
	}
	b.e.wide.Store(false)
	return errNotWide
}

// fetchWide reads records with a wide request.
func (b *batch) fetchWide(names []store.Name, how store.How) ([]wire.Record, error) {
	wide, ok := b.e.keyspace.(store.Wide)
	if !ok {
		return nil, errNotWide
	}
	records, err := wide.Read(b.ctx, names, how|store.Roots)
	return records, b.wideError(err)
}

// commitWide commits parts with a wide request, and returns the highest new version.
func (b *batch) commitWide(ctx context.Context, parts []wire.Part) (version uint64, err error) {
	wide, ok := b.e.keyspace.(store.Wide)
	if !ok {
		return 0, errNotWide
	}
	version, err = wide.Commit(ctx, parts)
	return version, b.wideError(commitError(err))
}

// readChunk returns the longest prefix of names that one read may contain.
func readChunk(names []store.Name) []store.Name {
	names = names[:min(len(names), wire.MaxParts)]
	for i, size := 0, 0; i < len(names); i++ {
		if size += wire.NameSize(len(names[i].Key)); size > wire.MaxChange/2 {
			return names[:i]
		}
	}
	return names
}
