package server

import (
	"github.com/distcache/distcache/internal/data/reservation"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/wire"
)

// errPrivate is the status for a request that accesses a record hidden by Config.PrivateRecords. It reuses IDRange
// ("invalid key"), which clients of all releases know. Other statuses could be mistaken for "not found" or "outcome
// unknown".
const errPrivate = wire.IDRange

// isPrivate reports whether Config.PrivateRecords is set and key is the key, or key prefix, of an internal record.
func (s *Server) isPrivate(key []byte) bool { return s.cfg.PrivateRecords && internalkey.Is(key) }

// mayRead reports whether clients may read the record with the given key, or use it in a write's condition.
//
// If Config.PrivateRecords is set, the records that distcache stores for its own use are hidden. A few of them contain
// no secrets and stay readable, because proxies need them for Redis transactions and Lua functions.
func (s *Server) mayRead(key []byte) bool {
	if !s.isPrivate(key) {
		return true
	}
	return virtualkey.Is(string(key)) || string(key) == internalkey.Functions || reservation.IsMarker(string(key))
}
