package store

import "github.com/distcache/distcache/internal/base/internalkey"

// OwnPrefix is the key prefix of internal records. These are records that distcache stores for its own use, such as TLS
// session ticket keys. The Redis and memcached servers refuse keys with this prefix, because their clients must not
// learn these secrets.
//
// Stores never evict internal records, and do not count them towards their limits. A flush does not delete the ticket
// keys.
const OwnPrefix = internalkey.Prefix

// IsOwn reports whether key starts with [OwnPrefix], and so is reserved for distcache's own use.
func IsOwn(key []byte) bool { return internalkey.IsReserved(key) }
