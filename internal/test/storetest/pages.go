package storetest

import (
	"context"
	"fmt"
	"slices"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// CheckPages returns an error unless the pages that s stores are exactly those that can be reached from its roots.
// Nothing may write to s during the call, and no paged collection may expire. s must be a node or a store.Memory.
func CheckPages(ctx context.Context, s store.Keyspace) error {
	parts := optional.Of(s)
	databases, err := parts.CountDatabases(ctx)
	if err != nil {
		return err
	}
	for db := range uint8(databases) {
		stored, err := inspect.Of(s).ListPages(ctx, db)
		if err != nil {
			return err
		}
		reachable, err := reachablePages(ctx, s, db)
		if err != nil {
			return fmt.Errorf("database %d: %w", db, err)
		}
		if !slices.Equal(stored, reachable) {
			return fmt.Errorf("database %d: the %d stored pages are not the %d reachable ones", db, len(stored),
				len(reachable))
		}
	}
	return nil
}

// reachablePages returns the sorted keys of the pages that the roots in database db refer to.
func reachablePages(ctx context.Context, s store.Keyspace, db uint8) (all []string, err error) {
	readOne := func(db uint8, key string) (wire.Record, error) {
		records, err := s.Read(ctx, []store.Name{{DB: db, Key: key}}, store.Values|store.Roots)
		if err != nil {
			return wire.Record{}, err
		}
		return records[0], nil
	}
	readPages := func(keys []string) (pages [][]byte, err error) {
		for _, key := range keys {
			r, err := readOne(codec.PageDB(db), key)
			if err != nil {
				return nil, err
			}
			pages = append(pages, r.Value)
		}
		return pages, nil
	}
	seen := make(map[string]bool) // a scan may return a key twice
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		var found []store.Found
		if found, cursor, err = s.Scan(ctx, db, cursor, 1000, nil); err != nil {
			return nil, err
		}
		for _, f := range found {
			if f.Type == wire.TypeString || seen[f.Key] {
				continue
			}
			seen[f.Key] = true
			r, err := readOne(db, f.Key)
			if err != nil {
				return nil, err
			}
			if collection.IsRoot(r.Value) != (r.Tree != 0) {
				return nil, fmt.Errorf("a %v has the tree number %d, which does not match its value", r.Type, r.Tree)
			}
			keys, err := collection.PageKeys(r.Type, r.Value, r.Tree, readPages)
			if err != nil {
				return nil, err
			}
			all = append(all, keys...)
		}
	}
	slices.Sort(all)
	return all, nil
}

// A Tree is a paged hash that has not been stored yet.
type Tree struct {
	DB     uint8
	Number uint32
	Root   []byte
	Pages  []wire.Part
	Fields int
}

// NewTree builds a paged hash with the given number of fields, of about 100 bytes each.
func NewTree(db uint8, number uint32, fields int) *Tree {
	t, flat := &Tree{DB: db, Number: number, Fields: fields}, []byte{1}
	for i := range fields {
		flat = fmt.Appendf(flat, "\x08%08d\x5a%090d", i, i)
	}
	t.Root = collection.Spread(wire.TypeHash, flat, (*treePages)(t))
	return t
}

// RootPart returns a part that stores t's root under key.
func (t *Tree) RootPart(key string) wire.Part {
	return wire.Part{Do: wire.DoStore, DB: t.DB, Key: []byte(key),
		Record: wire.Record{Type: wire.TypeHash, Tree: t.Number, Value: t.Root}}
}

// Parts returns parts that store t's pages, and then its root under key.
func (t *Tree) Parts(key string) []wire.Part { return append(slices.Clone(t.Pages), t.RootPart(key)) }

// Check returns an error unless a reader that does not know roots finds all of t's fields under key.
func (t *Tree) Check(ctx context.Context, s store.Keyspace, key string) error {
	records, err := s.Read(ctx, []store.Name{{DB: t.DB, Key: key}}, store.Values)
	if err != nil {
		return err
	}
	r := records[0]
	c, err := collection.Open(r.Type, r.Value)
	if err != nil || r.Type != wire.TypeHash || r.Tree != 0 || r.Flags != 0 || c.Len() != t.Fields {
		return fmt.Errorf("got a %v of %d bytes with tree %d and flags %d (%v), want a flat hash of %d fields", r.Type,
			len(r.Value), r.Tree, r.Flags, err, t.Fields)
	}
	return nil
}

// treePages collects the pages of a Tree. It implements [collection.Pages].
type treePages Tree

func (t *treePages) Put(page []byte) collection.Secret {
	var s collection.Secret
	copy(s[:], fmt.Sprintf("%08x%08x", t.Number, len(t.Pages)))
	t.Pages = append(t.Pages, wire.Part{Do: wire.DoStore, DB: codec.PageDB(t.DB), Key: []byte(s.Key(t.Number)),
		Record: wire.Record{Value: s.Seal(page)}})
	return s
}

func (t *treePages) Get([]collection.Secret) [][]byte { panic("a new tree has no pages to read") }

func (t *treePages) Drop(collection.Secret) { panic("a new tree has no pages to drop") }
