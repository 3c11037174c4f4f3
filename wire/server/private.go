package server

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
)

// errPrivate is the response to a request that Config.PrivateRecords forbids. Clients of all releases know this status,
// and none mistakes it for a missing record or an unknown outcome.
const errPrivate = wire.IDRange

// isPrivate reports whether Config.PrivateRecords is set and key is the key, or key prefix, of an internal record.
func (s *Server) isPrivate(key []byte) bool { return s.cfg.PrivateRecords && internalkey.Is(key) }

// mayRead reports whether clients may use key in a READ, or in a condition of a CHANGE. A few internal records stay
// readable because the client may be another proxy, whose Redis front end needs the virtual records for transactions
// and the stored functions for FCALL. These records contain no secrets.
func (s *Server) mayRead(key []byte) bool {
	return !s.isPrivate(key) || string(key) == virtualkey.KeySet || string(key) == internalkey.Functions ||
		reservation.IsMarker(string(key))
}
