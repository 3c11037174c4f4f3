package daemons

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/raftstore"
)

// A Cluster is a list of dc_server processes that form one Raft cluster.
type Cluster []*Server

// NewCluster returns n servers, named n1, n2 and so on, that are configured with -cluster to form one cluster. It does
// not start them.
func NewCluster(cfg Config, n int, flags ...string) (c Cluster, err error) {
	c = make(Cluster, n)
	for i := range c {
		if c[i], err = NewServer(cfg, fmt.Sprintf("n%d", i+1)); err != nil {
			return nil, err
		}
	}
	for _, s := range c {
		s.Flags(append([]string{"-cluster", c.Members()}, flags...)...)
	}
	return c, nil
}

// Members returns the value of the -cluster flag for the servers' current peer addresses.
func (c Cluster) Members() string {
	var members []string
	for _, s := range c {
		members = append(members, s.Name+"="+s.Peer)
	}
	return strings.Join(members, ",")
}

// Addresses returns the addresses of the servers' client listeners.
func (c Cluster) Addresses() (list []string) {
	for _, s := range c {
		list = append(list, s.Listen.String())
	}
	return list
}

// Without returns a copy of c that omits s.
func (c Cluster) Without(s *Server) Cluster {
	return slices.DeleteFunc(slices.Clone(c), func(other *Server) bool { return other == s })
}

// Proxy returns a dc_client process, not yet started, that forwards requests to the servers of c. It prefers servers
// that come earlier in c. bin is the directory of the dc_client binary.
func (c Cluster) Proxy(name, bin string, flags ...string) *procs.Process {
	command := []string{filepath.Join(bin, "dc_client"), "-server", strings.Join(c.Addresses(), ",")}
	return &procs.Process{Name: name, Command: append(command, flags...)}
}

// Kill kills all running servers.
func (c Cluster) Kill() {
	for _, s := range c {
		s.Kill()
	}
}

// KillOnCleanup calls [procs.Process.KillOnCleanup] for every server.
func (c Cluster) KillOnCleanup(t testing.TB) {
	for _, s := range c {
		s.KillOnCleanup(t)
	}
}

// Start starts the servers that are not running, waits until the cluster has a leader, and returns the leader.
func Start(ctx context.Context, servers Cluster) (leader *Server, err error) {
	for _, s := range servers {
		if s.Running() {
			continue
		}
		if err := s.Start(); err != nil {
			return nil, err
		}
	}
	return Leader(ctx, servers)
}

// Leader waits until one of the servers is the leader and all running servers know a running leader. It returns the
// leader.
func Leader(ctx context.Context, servers Cluster) (*Server, error) {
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

func leader(ctx context.Context, servers Cluster) *Server {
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
		// A new leader may still be raising the level, the version of the cluster's data format. Wait until it has
		// finished.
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
