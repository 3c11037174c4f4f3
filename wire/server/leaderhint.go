package server

import (
	"fmt"
	"hash/fnv"

	"github.com/distcache/distcache/wire"
)

// A guide is the answer to a HAVE of wire.WhomToAsk. It is not counted: no client has looked for a session.
type leaderHint struct {
	uid uint32
	wire.Guide
}

// guide asks the store, which is a store.Guide.
func (s *Server) leaderHintFor(uid uint32) leaderHint {
	self, better := s.guide.WhomToAsk()
	return leaderHint{uid, wire.Guide{Self: s.serverID(self), Better: s.serverID(better)}}
}

// serverID is what stands for a server on the wire. The settings that change answers are part of it, so that clients go
// only to a server that has the same as this one.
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
