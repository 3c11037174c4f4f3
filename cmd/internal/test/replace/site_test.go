package replace

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A site is a cluster with TLS and its two proxies.
type site struct {
	t       *testing.T
	bin     string
	config  daemons.Config
	logins  int
	nodes   daemons.Cluster // oldest first
	proxies []*procs.Process
	sockets []string // the paths of the proxies' Redis sockets
	// lastIndex is the end of the leader's Raft log. It is updated every second during a join.
	lastIndex atomic.Uint64
}

func startSite(t *testing.T, logins int) *site {
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin")
	testutil.OK(t, err)
	s := &site{t: t, bin: bin, logins: logins}
	s.config = daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: testutil.ShortDir(t),
		Env: []string{"GOGC="}} // The programs run with their own garbage collector settings.
	testutil.OK(t, s.run("certs", "init", s.path("ca")))
	s.nodes, err = daemons.NewCluster(s.config, 3)
	testutil.OK(t, err)
	for _, n := range s.nodes {
		s.configure(n, "-cluster", s.nodes.Members())
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, err = daemons.Start(ctx, s.nodes)
	testutil.OK(t, err)
	s.updateProxies()
	s.startProxy("web1")
	s.startProxy("web2")
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.config.Dir, name) }

// configure gives n a certificate, the settings of all nodes, and flags.
func (s *site) configure(n *daemons.Server, flags ...string) {
	testutil.OK(s.t, s.run("certs", "new", s.path("ca"), "node", n.Name, "127.0.0.1"))
	testutil.OK(s.t, n.UseTLS())
	n.Flags(append(flags, "-certs", s.path("ca/"+n.Name), "-sessions", fmt.Sprint(2*s.logins))...)
	n.KillOnCleanup(s.t)
}

func (s *site) startProxy(name string) {
	testutil.OK(s.t, s.run("certs", "new", s.path("ca"), "client", name, "127.0.0.1"))
	socket, admin := s.path(name+".redis"), "UNIX:"+s.path(name+".admin")
	p := &procs.Process{Name: name, Env: s.config.Env, Command: []string{filepath.Join(s.bin, "dc_client"),
		"-config", s.path("web.conf"), "-certs", s.path("ca/" + name), "-redis", "UNIX:" + socket, "-admin", admin}}
	p.KillOnCleanup(s.t)
	testutil.OK(s.t, p.Start())
	testutil.Until(s.t, func() error { return s.run("-connect", admin, "check", "-ready") })
	s.proxies, s.sockets = append(s.proxies, p), append(s.sockets, socket)
}

// updateProxies writes the current nodes to the proxies' configuration file, and makes the proxies reload it.
func (s *site) updateProxies() {
	addresses := s.nodes.Addresses()
	testutil.OK(s.t, os.WriteFile(s.path("web.conf"), fmt.Appendln(nil, "server", strings.Join(addresses, ",")), 0o600))
	for _, p := range s.proxies {
		testutil.OK(s.t, p.Signal(syscall.SIGHUP))
		testutil.Eventually(s.t, p.Name+" has reloaded", func() bool {
			return strings.Contains(p.Log(), fmt.Sprint(addresses))
		})
	}
}

// run runs dc_admin. The error includes the program's output.
func (s *site) run(args ...string) error {
	out, err := exec.CommandContext(s.t.Context(), filepath.Join(s.bin, "dc_admin"), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("dc_admin %v: %w\n%s", args, err, out)
	}
	return nil
}

// admin runs dc_admin on the node n.
func (s *site) admin(n *daemons.Server, args ...string) error {
	return s.run(append([]string{"-connect", "UNIX:" + filepath.Join(n.Dir, "admin.sock")}, args...)...)
}

func (s *site) mustAdmin(n *daemons.Server, args ...string) {
	s.t.Helper()
	testutil.OK(s.t, s.admin(n, args...))
}
