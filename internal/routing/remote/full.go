package remote

import (
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// IsFull reports whether response refuses a STORE request because the store is full. Such a response has the status
// Disconnected, which all clients know, followed by the status Full, which a client may ignore.
func IsFull(op wire.Op, response []byte) bool {
	if op != codec.OpStore || len(response) != 2 {
		return false
	}
	return wire.Status(response[0]) == wire.Disconnected && wire.Status(response[1]) == wire.Full
}
