package remote

import (
	"time"

	"github.com/distcache/distcache/internal/base/extension"
)

// A Link is the extension of a *client.Conn; see package extension. It tells a proxy about the server at the other end.
type Link interface {
	// AskFarewell subscribes to the server's shutdown notice (see codec.Farewell), and returns a channel that is closed
	// when the notice arrives. The server keeps responding briefly after the notice, but new requests should go to
	// another server.
	//
	// The subscription request is sent only once, and Conn.Learn sends the same request. If the maximum number of
	// requests is in flight, AskFarewell does not send it, and the next call tries again. All calls return the same
	// channel.
	AskFarewell() <-chan struct{}
	// Notices returns the channel that receives the server's other notices. Each is a further response to the request
	// of AskFarewell, with the status OK and then the notice. A server sends them only after codec.UsageOffer.
	Notices() <-chan []byte
	// StateOps returns how many operations on records the server supports. The second result is false until the server
	// has reported that number. Call Conn.Learn to ask for it.
	StateOps() (n int, said bool)
	// LastHeard returns when bytes last arrived from the server, or when the Conn was created if none have arrived.
	LastHeard() time.Time
	// Midway reports whether a response has been partly received. A large response delays the responses behind it, so a
	// caller should not mistake such a delay for a server failure.
	Midway() bool
}

// LinkOf returns the Link of a *client.Conn.
func LinkOf(conn any) Link { return extension.As[Link](conn) }
