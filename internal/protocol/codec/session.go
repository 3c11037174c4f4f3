package codec

import (
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// MaxAddData is the maximum size of the session data in an ADD request with a 32-byte ID: 32728 bytes.
const MaxAddData = wire.MaxPayload - framing.AddOverhead - 32

// CheckID returns NotOK if id is empty or longer than MaxID. NotOK is the response to a GET, REMOVE or HAVE with such
// an ID.
func CheckID(id []byte) error {
	if len(id) == 0 || len(id) > wire.MaxID {
		return wire.NotOK
	}
	return nil
}
