package store

import "github.com/distcache/distcache/internal/base/internalkey"

// OwnPrefix begins the keys of records that distcache's own programs keep, such as the keys of TLS session tickets.
// Servers of other protocols refuse these keys: their clients may share a machine with whoever must not know them.
// Stores never evict these records, do not count them towards their limits, and keep ticket keys when they are flushed.
const OwnPrefix = internalkey.Prefix

// IsOwn tells whether a key is one of distcache's own programs.
func IsOwn(key []byte) bool { return internalkey.Is(key) }
