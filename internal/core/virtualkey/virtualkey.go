// Package virtualkey names the virtual records of a store: records that are computed instead of stored. The Read method
// of a store.Keyspace returns them, and a commit can depend on their versions through parts of the kind wire.DoCheck.
// They therefore need no request of their own, and pass through any proxy. All other operations ignore them.
//
// A server that predates a virtual record, or a cluster that has not reached its level, reports it as absent.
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
//   - Its flags are the number of records in the database, as the store's Count method has it.
//   - It has no value and no expiry.
//
// The key starts with store.OwnPrefix, so Redis and memcached clients cannot name it.
const KeySet = internalkey.Prefix + "key-set"

// ChangesKeySet reports whether the action do changes the set of keys, given whether its record exists. Such a write
// waits while another transaction has reserved KeySet. Writes that only overwrite records do not.
func ChangesKeySet(do wire.Do, exists bool) bool {
	return do == wire.DoEmpty || do == wire.DoStore && !exists || do == wire.DoErase && exists
}
