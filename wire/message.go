package wire

import "github.com/distcache/distcache/internal/protocol/framing"

// A Message is a complete request or response, which may span several frames.
type Message struct {
	Response bool   // whether the message is a response
	UID      uint32 // chosen by the client, and copied into the response
	Op       Op
	Payload  []byte
}

// AppendMessage appends the frames of m to dst and returns the extended slice. It does not check the payload size; the
// caller must stay within the peer's limit, which is MaxPayload for session operations.
func AppendMessage(dst []byte, m *Message) []byte {
	return framing.Append(dst, framing.Envelope{Response: m.Response, UID: m.UID, Op: uint16(m.Op)}, nil, m.Payload)
}
