// Package interop has no code of its own. Its tests run programs that others have written, unmodified and as Debian has
// them, with our programs in place of memcached, Redis and sessiond. docs/frontends.md has the settings that they use.
package interop

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// asked is set by "make interop". Without it the tests are skipped: they need much time, and may install packages.
var enabled = os.Getenv("DISTCACHE_INTEROP") != ""

// scratch is a directory for files of all tests; bin is where our programs are.
var scratch, bin string

func TestMain(m *testing.M) {
	if !enabled {
		os.Exit(m.Run())
	}
	testutil.Around(m, func(dir string) (err error) {
		scratch = dir
		if bin, err = testutil.Programs(dir, "dc_server", "dc_client", "dc_test", "dc_admin"); err == nil {
			build()
			install()
		}
		return err
	}, func() {})
}

// A place is where a program finds memcached, Redis and sessiond, or what answers in their stead: HOST:PORT of each.
type endpoints struct{ memcached, redis, sessiond string }

// freeEndpoints finds free ports.
func freeEndpoints(t *testing.T) endpoints {
	t.Helper()
	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	// procs.FreeAddresses keeps the UDP ports of those that it returns.
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	testutil.OK(t, err)
	defer c.Close()
	return endpoints{at[0], at[1], c.LocalAddr().String()}
}

// flags have one of our programs serve at a place.
func (p endpoints) flags() []string {
	return []string{"-memcached", "IP:" + p.memcached, "-redis", "IP:" + p.redis, "-sessiond", "UDP:" + p.sessiond,
		"-allow-flush"} // for memccapable
}

// A farm is a cluster, and machines: dc_clients, each as it runs beside an instance of a program.
type testCluster struct {
	nodes   []*procs.Server
	proxies []*procs.Process
	places  []endpoints // of the machines
}

// newFarm starts a farm, which runs until the test has ended. The settings are those of all its processes.
func newTestCluster(t *testing.T, nodes, machines int, settings ...string) *testCluster {
	t.Helper()
	f := &testCluster{}
	cfg := procs.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	var err error
	f.nodes, err = procs.NewCluster(cfg, nodes, append(settings, "-allow-flush")...)
	testutil.OK(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			f.dumpLogs(t)
		}
		for _, m := range f.proxies {
			m.Kill()
		}
		for _, n := range f.nodes {
			n.Kill()
		}
	})
	var servers []string
	for _, n := range f.nodes {
		testutil.OK(t, n.Start())
		servers = append(servers, n.Listen.String())
	}
	for i := range machines {
		at := freeEndpoints(t)
		m := &procs.Process{Name: fmt.Sprintf("machine%d", i+1), Command: slices.Concat([]string{
			filepath.Join(bin, "dc_client"), "-server", strings.Join(servers, ",")}, at.flags(), settings)}
		testutil.OK(t, m.Start())
		f.proxies, f.places = append(f.proxies, m), append(f.places, at)
		servers = append(servers[1:], servers[0]) // each machine prefers another server
	}
	f.ensureRunning(t)
	return f
}

// whole has all nodes run, and waits until they have a leader and each machine is answered.
func (f *testCluster) ensureRunning(t *testing.T) {
	t.Helper()
	for _, n := range f.nodes {
		if !n.Running() {
			testutil.OK(t, n.Start())
		}
	}
	f.waitForLeader(t)
	for i, at := range f.places {
		testutil.Eventually(t, f.proxies[i].Name+" is answered", func() bool {
			return redisCommand(at.redis, "SET a 1") == "+OK"
		})
	}
}

// leads waits for the leader.
func (f *testCluster) waitForLeader(t *testing.T) *procs.Server {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	leader, err := procs.Leader(ctx, f.nodes)
	testutil.OK(t, err)
	return leader
}

// flush deletes what programs have stored.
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

// settles waits until the cluster stores nothing more: some programs go on before their store has answered.
func (f *testCluster) waitForWrites(t *testing.T) {
	t.Helper()
	last, same := -1, 0
	testutil.Eventually(t, "nothing more is stored", func() bool {
		st, err := f.waitForLeader(t).Status(t.Context())
		if same++; err != nil || st.Sessions != last {
			last, same = st.Sessions, 0
		}
		return same >= 20
	})
}

// freeze suspends processes, and returns what has them go on.
func freeze(t *testing.T, all ...*procs.Process) (thaw func()) {
	t.Helper()
	for _, p := range all {
		testutil.OK(t, p.Signal(syscall.SIGSTOP))
	}
	return func() {
		for _, p := range all {
			p.Signal(syscall.SIGCONT)
		}
	}
}

// logs shows the end of each process's log.
func (f *testCluster) dumpLogs(t *testing.T) {
	t.Helper()
	show := func(name, log string) { t.Logf("%s:\n%s", name, log[max(0, len(log)-2000):]) }
	for _, n := range f.nodes {
		show(n.Name, n.Log())
	}
	for _, m := range f.proxies {
		show(m.Name, m.Log())
	}
}

// say has a server that speaks Redis' protocol carry out a command, and returns the first line of its answer.
func redisCommand(at, command string) string {
	c, err := net.Dial("tcp", at)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(testutil.Timeout))
	fmt.Fprintf(c, "%s\r\n", command)
	answer := make([]byte, 512)
	n, err := c.Read(answer)
	if err != nil {
		return err.Error()
	}
	line, _, _ := strings.Cut(string(answer[:n]), "\r\n")
	return line
}
