package keyspace

import "slices"

// This file lets transactions on a proxy profit from the proxy's cache; see package lease. A read that the cache
// answers is an ordinary linearizable read, so the choices here affect only speed.

// caches reports whether the engine's store is a proxy that caches database db.
func (e *Engine) caches(db uint8) bool { return e.store.Cache != nil && e.store.Cache.Caches(db) }

// isCached reports whether txn may write, and the proxy's cache has all records that it reads. Such a transaction is
// executed here, with ordinary reads. It then needs only its commit, or no request at all if it writes nothing, as
// SET NX does on an existing key. Test: TestConditionalWriteOfACachedKeyIsARead.
func (e *Engine) isCached(txn *Txn) bool {
	if !txn.Writes || len(txn.Names) == 0 || !e.caches(txn.Names[0].DB) {
		return false
	}
	if slices.ContainsFunc(txn.commands(), func(c *Txn) bool { return c.Command != nil && c.Command.RunsScript() }) {
		return false
	}
	names := slices.Concat(txn.Names, txn.Reads)
	for n := range txn.Watched {
		names = append(names, n)
	}
	return e.store.Cache.Holds(names, !txn.Brief)
}
