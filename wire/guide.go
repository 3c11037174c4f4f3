package wire

import "encoding/binary"

// WhomToAsk is an id in a HAVE by which a client asks whether another server would answer it sooner. No session has an
// id of this length, so any server answers NotOK. A node of a cluster adds a [Guide]: u64 Self, u64 Better.
const WhomToAsk = "distcache: please tell me who you are, and whom I had better ask than you"

// A Guide is a server's answer to [WhomToAsk]. Its numbers stand for servers, and mean nothing else.
type Guide struct {
	Self   uint64 // the server that answers
	Better uint64 // another server that gives the same answers sooner; 0: it knows of none
}

const guideSize = 1 + 8 + 8

// AppendGuide appends the answer to [WhomToAsk].
func AppendGuide(dst []byte, g Guide) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, byte(NotOK)), g.Self)
	return binary.BigEndian.AppendUint64(dst, g.Better)
}

// ParseGuide reads the answer to [WhomToAsk]. The result is false if the server has given no Guide. A later version may
// add to the answer.
func ParseGuide(payload []byte) (g Guide, ok bool) {
	if len(payload) < guideSize || Status(payload[0]) != NotOK {
		return g, false
	}
	return Guide{Self: binary.BigEndian.Uint64(payload[1:]), Better: binary.BigEndian.Uint64(payload[9:])}, true
}
