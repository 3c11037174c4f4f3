package keyspace

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Scan goes through the keys of a database, as [store.Keyspace] does. It knows of the changes of the Tx.
func (t *Tx) Scan(db uint8, cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	return t.b.scan(db, cursor, count, prefix)
}

// Count counts the records of all databases, without the changes of the Tx.
func (t *Tx) Count() ([wire.Databases]store.Count, error) { return t.b.count() }

func (b *batch) count() (all [wire.Databases]store.Count, err error) {
	if b.failed != nil {
		return all, b.failed
	}
	if all, err = b.e.count(b.ctx); err != ErrOld { // which others than the store's may pass over
		b.failed = err
	}
	return all, err
}

func (b *batch) scan(db uint8, cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	if b.failed != nil {
		return nil, 0, b.failed
	}
	if !b.emptied[db] {
		if found, next, b.failed = b.e.scan(b.ctx, db, cursor, count, prefix); b.failed != nil {
			return nil, 0, b.failed
		}
	}
	found = slices.DeleteFunc(found, func(f store.Found) bool {
		e := b.find(store.Name{DB: db, Key: f.Key})
		return store.IsOwn([]byte(f.Key)) || e != nil && e.changed
	})
	if next == 0 {
		for _, e := range b.list {
			if e.name.DB == db && e.changed && e.now != nil && strings.HasPrefix(e.name.Key, prefix) {
				found = append(found, store.Found{Key: e.name.Key, Type: e.now.Type})
			}
		}
	}
	return found, next, nil
}
