package peernet

import (
	"errors"
	"io"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// These constants identify the kind of a connection between nodes. Every connection starts with a header: one byte for
// the kind, followed by strings that each have a one-byte length prefix.
//
//	kind      strings
//	kindPeer  sender's ID, receiver's ID (empty for any server)
//	kindRaft  sender's ID, sender's HOST:PORT, receiver's ID
//
// With TLS, the header follows the handshake, and the name in the sender's ID must match its certificate.
//
// A server closes a connection whose receiver ID is not its own. A server ID changes when the data directory is wiped.
// So a request never reaches another member at the same address, a node of another cluster, or a wiped node with the
// same name.
const (
	kindRaft = 'R'
	kindPeer = 'p'
)

// maxID is the maximum length, in bytes, of a server ID in a connection header. An address may have up to 255 bytes.
const maxID = 80

var errHeader = errors.New("malformed connection header")

// A connHeader is the header that starts every connection between nodes. It identifies the protocol, the sender and the
// intended receiver.
type connHeader struct {
	kind byte
	from Peer        // from is the sender. Its address is empty for kindPeer.
	to   serverid.ID // to is the server ID of the intended receiver.
}

func (g connHeader) bytes() ([]byte, error) {
	if len(g.from.ID) > maxID || len(g.to) > maxID || len(g.from.Address) > 255 {
		return nil, errHeader
	}
	b := appendString([]byte{g.kind}, string(g.from.ID))
	if g.kind == kindRaft {
		b = appendString(b, g.from.Address)
	}
	return appendString(b, string(g.to)), nil
}

// readHeader reads the rest of a connection header whose first byte, kind, has already been read.
func readHeader(r io.Reader, kind byte) (g connHeader, err error) {
	g.kind = kind
	if g.from.ID, err = readID(r); err != nil {
		return g, err
	}
	if !g.from.ID.Valid() {
		return g, errHeader
	}
	if kind == kindRaft {
		if g.from.Address, err = readString(r, 255); err != nil {
			return g, err
		}
	}
	g.to, err = readID(r)
	return g, err
}

func appendString(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

func readID(r io.Reader) (serverid.ID, error) {
	s, err := readString(r, maxID)
	return serverid.ID(s), err
}

func readString(r io.Reader, maxLen int) (string, error) {
	var b [1 + 255]byte
	if _, err := io.ReadFull(r, b[:1]); err != nil {
		return "", err
	}
	n := int(b[0])
	if n > maxLen {
		return "", errHeader
	}
	_, err := io.ReadFull(r, b[1:1+n])
	return string(b[1 : 1+n]), err
}
