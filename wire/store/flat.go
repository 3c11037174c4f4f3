package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// ReadFlat implements [Keyspace.Read] without the flag [Roots], for a store s that holds paged collections. It calls
// s.Read with that flag, and replaces each root by the flat value of its collection. A caller that does not know roots
// must never see one: its copy of the record would refer to pages that it does not own.
//
// The result is atomic, because the roots are read atomically and pages never change. If a concurrent write has deleted
// a page, ReadFlat starts again.
func ReadFlat(ctx context.Context, s Keyspace, names []Name, how How) ([]wire.Record, error) {
	f := flattener{store: s}
	for {
		records, err := s.Read(ctx, names, how|Roots)
		if err != nil {
			return nil, err
		}
		switch again, err := f.flatten(ctx, names, records, how&Values != 0); {
		case err != nil:
			return nil, err
		case !again:
			return records, nil
		case ctx.Err() != nil:
			return nil, wire.Disconnected
		}
		// Drop two flags for the next read. The first read has already taken the lease that ToChange asks for.
		// Tentative allows a stale result, so the next read could return the same outdated root.
		how &^= ToChange | Tentative
		f.earlier, f.pages = f.pages, nil
	}
}

// A flattener holds the state of one call of ReadFlat across its attempts.
type flattener struct {
	store Keyspace
	// pages and earlier hold the pages that the current and the previous attempt have read. A write replaces only a few
	// pages, so a repeated attempt is short and is unlikely to be overtaken again.
	pages, earlier map[Name][]byte
	incomplete     uint64 // version of the last root that had a missing page
}

// flatten replaces the roots in records by flat values. It reports whether the records must be read again.
func (f *flattener) flatten(ctx context.Context, names []Name, records []wire.Record, values bool) (again bool,
	err error) {
	room := MaxRead
	for i := range records {
		if records[i].Tree == 0 {
			room -= len(records[i].Value)
		}
	}
	if len(records) == 1 {
		room = wire.MaxLongValue
	}
	for i := range records {
		r := &records[i]
		tree := r.Tree
		r.Tree = 0
		if tree == 0 || !values || r.LeftOut {
			continue
		}
		r.Value, err = collection.Flatten(r.Type, r.Value, tree, room, func(keys []string) ([][]byte, error) {
			return f.readPages(ctx, codec.PageDB(names[i].DB), keys)
		})
		switch {
		case err == nil:
			room -= len(r.Value)
		case errors.Is(err, collection.ErrTooLarge) && len(records) > 1:
			r.Value, r.LeftOut = nil, true
		case errors.Is(err, collection.ErrTooLarge):
			return false, wire.DataRange
		case errors.Is(err, collection.ErrMissingPage) && f.incomplete != r.Version:
			f.incomplete = r.Version
			return true, nil
		case errors.Is(err, collection.ErrMissingPage), errors.Is(err, collection.ErrCorrupt):
			return false, fmt.Errorf("cannot read a paged collection: %w", err)
		default:
			return false, err
		}
	}
	return false, nil
}

// readPages returns the stored values of the pages with the given keys. The value of a missing page is nil.
func (f *flattener) readPages(ctx context.Context, db uint8, keys []string) ([][]byte, error) {
	if f.pages == nil {
		f.pages = make(map[Name][]byte)
	}
	var unread []Name
	for _, key := range keys {
		if n := (Name{db, key}); f.earlier[n] != nil {
			f.pages[n] = f.earlier[n]
		} else {
			unread = append(unread, n)
		}
	}
	for len(unread) > 0 {
		some := unread[:min(len(unread), pagesPerRead)]
		records, err := f.store.Read(ctx, some, Values|Roots)
		if err != nil {
			return nil, err
		}
		unread = unread[len(some):]
		for i, r := range records {
			if r.LeftOut { // a read of one record never omits the value
				one, err := f.store.Read(ctx, some[i:i+1], Values|Roots)
				if err != nil {
					return nil, err
				}
				r = one[0]
			}
			f.pages[some[i]] = r.Value
		}
	}
	pages := make([][]byte, len(keys))
	for i, key := range keys {
		pages[i] = f.pages[Name{db, key}]
	}
	return pages, nil
}

// pagesPerRead is how many pages of the usual size fit into one read of [MaxRead] bytes, with room to spare.
const pagesPerRead = 256
