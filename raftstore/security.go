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

// Security authenticates nodes to each other and encrypts their traffic. Every connection between nodes begins with its
// handshake. [Certificates] returns an implementation that uses TLS.
type Security interface {
	// Server performs the handshake on the accepted connection c, and returns the name of the remote node. Errors are
	// logged, so they should be readable by an operator.
	Server(ctx context.Context, c net.Conn) (secured net.Conn, name string, err error)
	// Client performs the handshake on the outgoing connection c, and verifies that the remote node is named want. If
	// want is empty, it accepts any node of the cluster.
	Client(ctx context.Context, c net.Conn, want string) (secured net.Conn, name string, err error)
}

// Certificates returns a Security that uses mutual TLS for the node called name. dir must contain cert.pem, key.pem and
// ca.pem; "dc_admin certs new DIR node NAME HOST" creates these files in DIR/NAME.
//
// Until ctx is done, the files are reloaded when they change. If log is not nil, it receives warnings about invalid
// files and about a certificate that will expire soon.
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
