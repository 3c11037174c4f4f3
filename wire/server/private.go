package server

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
)

// errPrivate is the response to a request that Config.PrivateRecords forbids. Clients of all releases know this status,
// and none takes it for a missing record or an unknown outcome.
const errPrivate = wire.IDRange

// private reports whether key is, or starts, the key of a record that clients may not access freely.
func (s *Server) isPrivate(key []byte) bool { return s.cfg.PrivateRecords && internalkey.Is(key) }

// mayRead reports whether a READ, or a condition of a CHANGE, may name key. The client may be another proxy, whose
// Redis front end needs the virtual records for its transactions and the functions for FCALL. None of them is secret.
func (s *Server) mayRead(key []byte) bool {
	return !s.isPrivate(key) || string(key) == virtualkey.KeySet || string(key) == internalkey.Functions ||
		reservation.IsMarker(string(key))
}
