package interop

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// enabled is true under "make interop". Otherwise the tests are skipped, because they are slow.
var enabled = os.Getenv("DISTCACHE_INTEROP") != ""

// scratch is a temporary directory that all tests share, and bin is the directory of the distcache binaries.
var scratch, bin string

func TestMain(m *testing.M) {
	if !enabled {
		os.Exit(m.Run())
	}
	testutil.Around(m, func(dir string) (err error) {
		scratch = dir
		if bin, err = testutil.Programs(dir, "dc_server", "dc_client", "dc_test", "dc_admin", "dc_snoop"); err == nil {
			build()
		}
		return err
	}, func() {})
}

// endpoints holds the HOST:PORT addresses at which a program reaches memcached, Redis and sessiond, or distcache in
// their place.
type endpoints struct{ memcached, redis, sessiond string }

// freeEndpoints returns endpoints on unused loopback ports.
func freeEndpoints(t *testing.T) endpoints {
	t.Helper()
	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	// The sessiond protocol needs a UDP port. procs.FreeAddresses cannot supply one, because it binds each UDP port as
	// a lock on the TCP port.
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	testutil.OK(t, err)
	defer c.Close()
	return endpoints{at[0], at[1], c.LocalAddr().String()}
}

// flags returns the flags that make dc_server or dc_client listen on these endpoints.
func (p endpoints) flags() []string {
	return []string{"-memcached", "IP:" + p.memcached, "-redis", "IP:" + p.redis, "-sessiond", "UDP:" + p.sessiond,
		"-allow-flush"} // memccapable needs flush_all
}

// A testCluster is a set of dc_server nodes and dc_client proxies. Each proxy stands for one application server.
type testCluster struct {
	nodes   daemons.Cluster
	proxies []*procs.Process
	places  []endpoints // the endpoints of each proxy

	proxyAdmins      map[*procs.Process]string // the admin address of each proxy
	expectedWarnings []string                  // see expectWarnings
}

// newTestCluster starts a cluster with the given number of nodes, and one proxy per machine. They run until the test
// ends. The settings are passed as flags to every process. The test fails if its applications cause a warning.
func newTestCluster(t *testing.T, nodes, machines int, settings ...string) *testCluster {
	t.Helper()
	return newTestClusterFrom(t, bin, nodes, machines, settings...)
}

// newTestClusterFrom is like newTestCluster, but runs the programs in the directory bin.
func newTestClusterFrom(t *testing.T, bin string, nodes, machines int, settings ...string) *testCluster {
	t.Helper()
	f := &testCluster{proxyAdmins: make(map[*procs.Process]string)}
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	var err error
	f.nodes, err = daemons.NewCluster(cfg, nodes, append([]string{"-allow-flush"}, settings...)...)
	testutil.OK(t, err)
	f.nodes.KillOnCleanup(t)
	for _, n := range f.nodes {
		testutil.OK(t, n.Start())
	}
	admins, err := procs.FreeAddresses(machines)
	testutil.OK(t, err)
	for i := range machines {
		at := freeEndpoints(t)
		preferred := slices.Concat(f.nodes[i%nodes:], f.nodes[:i%nodes]) // each proxy prefers a different node
		m := preferred.Proxy(fmt.Sprintf("machine%d", i+1), bin, append(at.flags(), settings...)...)
		m.Command = append(m.Command, "-admin", "IP:"+admins[i])
		f.proxyAdmins[m] = admins[i]
		m.KillOnCleanup(t)
		testutil.OK(t, m.Start())
		f.proxies, f.places = append(f.proxies, m), append(f.places, at)
	}
	f.ensureRunning(t)
	t.Cleanup(func() { f.checkNoWarnings(t) })
	return f
}

// ensureRunning starts any stopped nodes, and waits until there is a leader and a write succeeds through every proxy.
func (f *testCluster) ensureRunning(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, err := daemons.Start(ctx, f.nodes)
	testutil.OK(t, err)
	for i, at := range f.places {
		testutil.Eventually(t, f.proxies[i].Name+" serves writes", func() bool {
			return redisCommand(at.redis, "SET", "a", "1") == "OK"
		})
	}
}

// admin runs dc_admin on the leader, and returns its output.
func (f *testCluster) admin(t *testing.T, args ...string) string {
	t.Helper()
	connect := []string{"-connect", "UNIX:" + filepath.Join(f.waitForLeader(t).Dir, "admin.sock")}
	command := exec.CommandContext(t.Context(), filepath.Join(bin, "dc_admin"), append(connect, args...)...)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("dc_admin %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// waitForLeader waits until the cluster has a leader and returns it.
func (f *testCluster) waitForLeader(t *testing.T) *daemons.Server {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	leader, err := daemons.Leader(ctx, f.nodes)
	testutil.OK(t, err)
	return leader
}

// flush deletes all data from the cluster.
func (f *testCluster) flush(t *testing.T) {
	t.Helper()
	c := f.waitForLeader(t).Admin()
	defer c.Close()
	for _, records := range []bool{true, false} {
		testutil.Until(t, func() error {
			_, err := c.Flush(t.Context(), records)
			return err
		})
	}
}

// waitForWrites waits until the number of stored entries stops changing. This is needed because some programs write to
// their cache asynchronously.
func (f *testCluster) waitForWrites(t *testing.T) {
	t.Helper()
	last, same := -1, 0
	testutil.Eventually(t, "the number of entries is stable", func() bool {
		st, err := f.waitForLeader(t).Status(t.Context())
		if same++; err != nil || st.Sessions != last {
			last, same = st.Sessions, 0
		}
		return same >= 20
	})
}

// freeze suspends the processes with SIGSTOP, and returns a function that resumes them.
func freeze(t *testing.T, all ...*procs.Process) (thaw func()) {
	t.Helper()
	for _, p := range all {
		testutil.OK(t, p.Freeze())
	}
	return func() {
		for _, p := range all {
			p.Signal(syscall.SIGCONT)
		}
	}
}

// redisCommand sends one Redis command on a new connection to the address at. It returns the reply, or the text of the
// error.
func redisCommand(at string, command ...string) string {
	conn, err := workload.Dial(at, testutil.Timeout)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	reply, err := conn.Do(command...)
	if err != nil {
		return err.Error()
	}
	return reply
}
