package peernet

import (
	"context"
	"net"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Security authenticates and encrypts connections between nodes. Every connection on the peer port starts with a
// handshake, and all later data is attributed to the node whose name the handshake proved.
type Security interface {
	// Server performs the handshake on an accepted connection, and returns the name of the remote node. The text of an
	// error must be suitable for a log message.
	Server(ctx context.Context, c net.Conn) (secured net.Conn, name string, err error)
	// Client performs the handshake on a dialed connection. The remote node must be named want, or may be any node of
	// the cluster if want is empty.
	Client(ctx context.Context, c net.Conn, want string) (secured net.Conn, name string, err error)
}

// plain is a Security that neither authenticates nor encrypts.
type plain struct{}

func (plain) Server(_ context.Context, c net.Conn) (net.Conn, string, error) { return c, "", nil }

func (plain) Client(_ context.Context, c net.Conn, _ string) (net.Conn, string, error) {
	return c, "", nil
}

// speaksFor reports whether a connection that was authenticated as name may claim the server ID id. An empty name means
// that authentication is disabled.
func speaksFor(name string, id serverid.ID) bool { return name == "" || id.Name() == name }
