package raftstore

import (
	"context"
	"log/slog"
	"net"

	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// A Network opens the connections between nodes. Addresses are HOST:PORT.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Security authenticates nodes to each other and encrypts what they say. Every connection of the peer port begins with
// its handshake. [Certificates] makes a Security.
type Security interface {
	// Server makes the handshake on an accepted connection. name is that of the node at the other end. An error is a
	// sentence for the log.
	Server(ctx context.Context, c net.Conn) (secured net.Conn, name string, err error)
	// Client makes the handshake on a connection to the node with a name, or to any node of the cluster if the name is
	// empty.
	Client(ctx context.Context, c net.Conn, want string) (secured net.Conn, name string, err error)
}

// Certificates is the Security of the node with a name whose certificate is in a directory. "dc_admin certs new DIR
// node NAME HOST" makes that directory, DIR/NAME, with the files cert.pem, key.pem and ca.pem. Until ctx ends they are
// read again when they change. log, unless nil, hears of what is wrong with them, and of a certificate that is about to
// expire.
func Certificates(ctx context.Context, dir, name string, log *slog.Logger) (Security, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	source, err := tlsconf.Load(tlsconf.Dir(dir), log)
	if err != nil {
		return nil, err
	}
	nodes := tlsconf.Nodes{Source: source}
	if err := nodes.Check(name); err != nil {
		return nil, err
	}
	go source.Watch(ctx)
	return nodes, nil
}
