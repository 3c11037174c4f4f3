package codec

import (
	"encoding/binary"

	"github.com/distcache/distcache/wire"
)

// A Guide tells a client which server of a cluster would respond faster, usually the leader. A server sends a Guide in
// response to the query [WhomToAsk].
type Guide struct {
	Self   uint64 // identifies the responding server
	Better uint64 // identifies a faster server with the same data, such as the leader; or 0
}

const guideSize = 1 + 8 + 8

// AppendGuide appends the payload of the response to [WhomToAsk] to dst.
func AppendGuide(dst []byte, g Guide) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, byte(wire.NotOK)), g.Self)
	return binary.BigEndian.AppendUint64(dst, g.Better)
}

// ParseGuide parses the response to [WhomToAsk]. ok is false if the response contains no Guide. Trailing bytes are
// ignored, so that later versions can extend the response.
func ParseGuide(payload []byte) (g Guide, ok bool) {
	if len(payload) < guideSize || wire.Status(payload[0]) != wire.NotOK {
		return g, false
	}
	return Guide{Self: binary.BigEndian.Uint64(payload[1:]), Better: binary.BigEndian.Uint64(payload[9:])}, true
}
