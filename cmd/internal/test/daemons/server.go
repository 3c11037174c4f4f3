// Package daemons runs dc_server and dc_client as child processes. A [Server] is a dc_server, and a [Cluster] is a list
// of servers. The demo, the tests of the built programs and the benchmarks use this package.
package daemons

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A Server is a dc_server child process, together with its addresses and data directory.
type Server struct {
	procs.Process
	Listen wire.Address
	Peer   string // Peer is the HOST:PORT address reserved for traffic from other nodes.
	Dir    string // Dir is the data directory.

	program []string // program is the part of the command line that precedes the flags.
}

// A Config specifies how to start dc_server processes.
type Config struct {
	Program []string // Program is the dc_server executable, with any arguments that precede the flags.
	Env     []string // Env holds additional environment variables for the servers.
	Dir     string   // Dir is the directory in which each server gets its data directory.
}

// NewServer returns a server with the given node name and unused loopback ports. It does not start the server.
func NewServer(cfg Config, name string) (*Server, error) {
	ports, err := procs.FreeAddresses(2)
	if err != nil {
		return nil, err
	}
	listen, err := wire.ParseAddress("IP:" + ports[0])
	if err != nil {
		return nil, err
	}
	s := &Server{
		Process: procs.Process{Name: name, Env: cfg.Env},
		Listen:  listen,
		Peer:    ports[1],
		Dir:     filepath.Join(cfg.Dir, name),
		program: cfg.Program,
	}
	s.Flags()
	return s, nil
}

// UseTLS makes the server's client listener use TLS. The change takes effect after the next call of [Server.Flags],
// which rebuilds the command line.
func (s *Server) UseTLS() (err error) {
	s.Listen, err = wire.ParseAddress("TLS:" + strings.TrimPrefix(s.Listen.String(), "IP:"))
	return err
}

// Flags replaces the server's extra flags, effective at the next start. The flags -node, -data and -listen are always
// set.
func (s *Server) Flags(flags ...string) {
	own := []string{"-node", s.Name, "-data", s.Dir, "-listen", s.Listen.String()}
	s.Command = slices.Concat(s.program, own, flags)
}

// Admin returns a new client for the server's admin socket. The caller must close it.
func (s *Server) Admin() *admin.Client {
	return admin.NewClient(func(ctx context.Context) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", filepath.Join(s.Dir, "admin.sock"))
	})
}

// Status fetches the server's status through its admin socket.
func (s *Server) Status(ctx context.Context) (raftstore.Status, error) {
	c := s.Admin()
	defer c.Close()
	return c.Status(ctx)
}

// OlderRingsCanGo reports whether "dc_admin status" says that a node's older key rings can be dropped.
func OlderRingsCanGo(s raftstore.Status) bool {
	rings := strings.Fields(s.SealedBy)
	return len(rings) > 1 && s.SealsWith != "" && strings.HasPrefix(rings[len(rings)-1], s.SealsWith) &&
		s.OlderSessions+s.OlderRecords == 0 && s.SealCommon
}
