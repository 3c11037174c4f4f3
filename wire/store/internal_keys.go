package store

import "github.com/distcache/distcache/internal/base/internalkey"

// OwnPrefix is the key prefix of internal records, which distcache stores for its own use, such as TLS session ticket
// keys. The Redis and memcached servers refuse keys with this prefix, because their clients must not learn these
// secrets.
//
// Stores never evict internal records, do not count them towards their limits, and keep ticket keys during a flush.
const OwnPrefix = internalkey.Prefix

// IsOwn reports whether key starts with [OwnPrefix] and so names an internal record.
func IsOwn(key []byte) bool { return internalkey.Is(key) }
