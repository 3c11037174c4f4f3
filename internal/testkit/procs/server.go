package procs

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A Server is a dc_server child process, together with its addresses and data directory.
type Server struct {
	Process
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
	ports, err := FreeAddresses(2)
	if err != nil {
		return nil, err
	}
	listen, err := wire.ParseAddress("IP:" + ports[0])
	if err != nil {
		return nil, err
	}
	s := &Server{
		Process: Process{Name: name, Env: cfg.Env},
		Listen:  listen,
		Peer:    ports[1],
		Dir:     filepath.Join(cfg.Dir, name),
		program: cfg.Program,
	}
	s.Flags()
	return s, nil
}

// NewCluster returns n servers, named n1, n2 and so on, that are configured with -cluster to form one cluster. It does
// not start them.
func NewCluster(cfg Config, n int, flags ...string) ([]*Server, error) {
	var list []*Server
	var members []string
	for i := range n {
		s, err := NewServer(cfg, fmt.Sprintf("n%d", i+1))
		if err != nil {
			return nil, err
		}
		list = append(list, s)
		members = append(members, s.Name+"="+s.Peer)
	}
	for _, s := range list {
		s.Flags(append([]string{"-cluster", strings.Join(members, ",")}, flags...)...)
	}
	return list, nil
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

// Start starts the servers, waits until they have elected a leader, and returns the leader.
func Start(ctx context.Context, servers []*Server) (leader *Server, err error) {
	for _, s := range servers {
		if err := s.Start(); err != nil {
			return nil, err
		}
	}
	return Leader(ctx, servers)
}

// Leader waits until one of the servers is the leader and all running servers know a running leader. It returns the
// leader.
func Leader(ctx context.Context, servers []*Server) (*Server, error) {
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	for {
		if l := leader(ctx, servers); l != nil {
			return l, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("no leader: %w", ctx.Err())
		case <-t.C:
		}
	}
}

func leader(ctx context.Context, servers []*Server) *Server {
	var found *Server
	known := 0
	running := 0
	for _, s := range servers {
		if !s.Running() {
			continue
		}
		running++
		st, err := s.Status(ctx)
		if err != nil {
			return nil
		}
		// A new leader is not ready until it has raised the cluster's format level.
		rising := st.Level < st.ReadsLevel && st.LevelHeld == ""
		if st.Role == raftstore.RoleLeader && !rising {
			found = s
		}
		for _, o := range servers {
			if o.Name == st.Leader && o.Running() {
				known++
			}
		}
	}
	if known < running {
		return nil
	}
	return found
}
