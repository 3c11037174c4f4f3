package keyspace

import (
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire/store"
)

// EmptyExceptFunctions is like Empty, but keeps the record with the Redis functions, which is stored in database 0 but
// serves all databases. It returns the number of records that it has kept.
//
// As FLUSHDB does, it reads that record and writes it back. So a function that is loaded meanwhile causes a conflict,
// and is not lost.
func (t *Tx) EmptyExceptFunctions(db uint8) (kept int, err error) {
	name := store.Name{Key: internalkey.Functions}
	if db != name.DB || t.b.store.Keyspace == nil {
		return 0, t.Empty(db)
	}
	if err := t.Fetch([]store.Name{name}, true); err != nil {
		return 0, err
	}
	if !t.Atomic() { // A legacy store has no functions, and refuses a flush that depends on a read.
		return 0, t.Empty(db)
	}
	functions, err := t.Get(name)
	if err != nil {
		return 0, err
	}
	if err := t.Empty(db); err != nil || functions == nil {
		return 0, err
	}
	return 1, t.Put(name, functions)
}
