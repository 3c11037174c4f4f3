package server

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
)

// errPrivate is the status for a request that accesses an internal record although Config.PrivateRecords is set.
// IDRange was chosen because clients of all releases know it, and none mistakes it for a missing record or an unknown
// outcome.
const errPrivate = wire.IDRange

// isPrivate reports whether Config.PrivateRecords is set and key is the key, or key prefix, of an internal record.
func (s *Server) isPrivate(key []byte) bool { return s.cfg.PrivateRecords && internalkey.Is(key) }

// mayRead reports whether clients may use key in a READ request, or in a condition of a CHANGE request.
//
// Config.PrivateRecords hides most of distcache's internal records, but a few that contain no secrets stay readable. A
// proxy that serves Redis clients needs those records to run transactions and stored Lua functions (FCALL).
func (s *Server) mayRead(key []byte) bool {
	return !s.isPrivate(key) || string(key) == virtualkey.KeySet || string(key) == internalkey.Functions ||
		reservation.IsMarker(string(key))
}
