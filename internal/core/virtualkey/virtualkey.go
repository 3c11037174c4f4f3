// Package virtualkey names a store's virtual records, which are computed on demand instead of stored. The Read method
// of a store.Keyspace returns them, and a commit can check their versions with parts of kind wire.DoCheck. So they need
// no new request type, and pass through any proxy. All other operations ignore them.
//
// A server that is too old to know a virtual record reports it as absent. So does a cluster whose format level is too
// low.
package virtualkey

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/wire"
)

// KeySet is the key of the virtual record that describes the set of keys in its database.
//
//   - Its version changes whenever a write creates or deletes a key, and never returns to an earlier value. It does not
//     change when a record is overwritten, expires or is evicted. A transaction that has listed or counted keys checks
//     this version to detect phantoms.
//   - Its flags hold the number of records in the database, as reported by the store's Count method.
//   - It has no value and no expiry.
//
// The key starts with store.OwnPrefix, so Redis and memcached clients cannot access it.
const KeySet = internalkey.Prefix + "key-set"

// ChangesKeySet reports whether a commit operation of the kind "do" creates or deletes a key. The parameter exists is
// true if the operation's key currently exists. An operation that creates or deletes a key must wait while another
// transaction has reserved KeySet; a plain overwrite need not wait.
func ChangesKeySet(do wire.Do, exists bool) bool {
	return do == wire.DoEmpty || do == wire.DoStore && !exists || do == wire.DoErase && exists
}
