package server

import (
	"fmt"
	"hash/fnv"

	"github.com/distcache/distcache/wire"
)

// A leaderHint is the response to the special HAVE request wire.WhomToAsk, with which a proxy asks which server it
// should use. The response is left out of the statistics, because it is not a client's session lookup.
type leaderHint struct {
	uid uint32
	wire.Guide
}

// leaderHintFor asks the store which server proxies should use, and returns the response for the request uid. The store
// must be a store.Guide.
func (s *Server) leaderHintFor(uid uint32) leaderHint {
	self, better := s.guide.WhomToAsk()
	return leaderHint{uid, wire.Guide{Self: s.serverID(self), Better: s.serverID(better)}}
}

// serverID returns the number that identifies the named server when this server recommends a server to a proxy, or 0 if
// name is empty. The number is a hash of the name and of this server's settings that affect responses. A proxy
// therefore follows the recommendation only if both servers have the same settings.
func (s *Server) serverID(name string) uint64 {
	if name == "" {
		return 0
	}
	h := fnv.New64a()
	fmt.Fprintln(h, name, int64(s.cfg.MinTimeout), s.cfg.AllowClear)
	return h.Sum64()
}

// AppendAnswer implements [serve.Answer].
func (g leaderHint) AppendAnswer(dst []byte) []byte {
	m := wire.Message{Response: true, UID: g.uid, Op: wire.OpHave, Payload: wire.AppendGuide(nil, g.Guide)}
	return wire.AppendMessage(dst, &m)
}
