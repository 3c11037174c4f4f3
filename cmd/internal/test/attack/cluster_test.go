// Package attack contains only tests. They start a local cluster from the built binaries and send it forged network
// traffic: without a certificate, with certificates of every role, and as a compromised member. After each attack the
// cluster must still serve requests, have the same members and sessions, and have stayed within a memory bound.
package attack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// A testCluster is three dc_server processes and one dc_client proxy, all configured with TLS certificates.
type testCluster struct {
	bin, dir string
	started  time.Time
	servers  daemons.Cluster
	tcp      []string // addresses of the nodes' plaintext admin listeners
	tls      []string // addresses of the nodes' TLS admin listeners
	proxy    *procs.Process
	socket   string // path of the proxy's Unix socket
}

const (
	// memoryLimit is the -memory-limit of every process, from which the sizes of its buffers follow.
	memoryLimit = 256 << 20
	// maxMemory is the bound on a process's resident memory that docs/reference/differences.md gives. It does not
	// limit the growth during one test, because that depends on the garbage and the backlog of the previous test.
	maxMemory = memoryLimit * 3 / 2
)

// defaultGCEnv clears the GOGC that "make test" sets, so that child processes collect garbage as in production.
var defaultGCEnv = []string{"GOGC="}

// cluster is the cluster that all tests in this package share.
var cluster = new(testCluster)

// scaled returns a repetition count: n under "make attack", and otherwise n/4, which is still enough to reach the
// servers' limits.
func scaled(n int) int {
	if os.Getenv("DISTCACHE_ATTACK") != "" {
		return n
	}
	return n / 4
}

// onlyWithMakeAttack skips the test unless it runs under "make attack". It is for tests that saturate the machine, so
// that their results depend on how much CPU time the attacked process gets.
func onlyWithMakeAttack(t *testing.T) {
	t.Helper()
	testutil.Large(t)
	if os.Getenv("DISTCACHE_ATTACK") == "" {
		t.Skip(`this test needs an idle machine: run "make attack"`)
	}
}

func TestMain(m *testing.M) {
	testutil.Around(m, cluster.start, cluster.stop)
}

func (f *testCluster) stop() {
	f.servers.Kill()
	if f.proxy != nil {
		f.proxy.Kill()
	}
}

// start builds the programs in dir, creates certificates, and starts the nodes and the proxy.
func (f *testCluster) start(dir string) (err error) {
	f.dir, f.started = dir, time.Now()
	if f.bin, err = testutil.Programs(filepath.Join(dir, "bin"), "dc_server", "dc_client", "dc_admin"); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"init", "ca", "-name", "ours"}, {"init", "other", "-name", "ours"},
		{"new", "ca", "node", "n1", "127.0.0.1"}, {"new", "ca", "node", "n2", "127.0.0.1"},
		{"new", "ca", "node", "n3", "127.0.0.1"}, {"new", "ca", "node", "n9", "127.0.0.1"},
		{"new", "ca", "client", "web1", "127.0.0.1"}, {"new", "ca", "admin", "me"}, {"new", "ca", "monitor", "watch"},
		{"new", "other", "node", "n2", "127.0.0.1"},
	} {
		if out, err := f.admin(append([]string{"certs"}, args...)...); err != nil {
			return fmt.Errorf("dc_admin certs %q: %w\n%s", args, err, out)
		}
	}
	if err := f.startNodes(); err != nil {
		return err
	}
	f.socket = filepath.Join(f.dir, "scache")
	f.proxy = f.servers.Proxy("proxy", f.bin, "-listen", "UNIX:"+f.socket,
		"-certs", filepath.Join(f.dir, "ca", "web1"), "-timeout", "60s", "-memory-limit", strconv.Itoa(memoryLimit))
	f.proxy.Env = defaultGCEnv
	if err := f.proxy.Start(); err != nil {
		return err
	}
	return f.waitForSocket(f.socket)
}

// waitForSocket waits until the Unix socket accepts connections.
func (f *testCluster) waitForSocket(socket string) error {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for deadline := time.Now().Add(testutil.Timeout); ; <-t.C {
		c, err := net.Dial("unix", socket)
		if err == nil {
			return c.Close()
		}
		if time.Now().After(deadline) {
			return err
		}
	}
}

func (f *testCluster) startNodes() (err error) {
	if f.servers, f.tcp, f.tls, err = f.newNodes(f.dir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	_, err = daemons.Start(ctx, f.servers)
	return err
}

// newNodes configures the three nodes of a cluster without starting them. It also returns the addresses of their
// plaintext and TLS admin listeners.
func (f *testCluster) newNodes(dir string) (servers daemons.Cluster, tcp, tls []string, err error) {
	cfg := daemons.Config{Program: []string{filepath.Join(f.bin, "dc_server")}, Dir: dir, Env: defaultGCEnv}
	if servers, err = daemons.NewCluster(cfg, 3); err != nil {
		return nil, nil, nil, err
	}
	for _, s := range servers {
		free, err := procs.FreeAddresses(2)
		if err != nil {
			return nil, nil, nil, err
		}
		if err := s.UseTLS(); err != nil {
			return nil, nil, nil, err
		}
		tcp, tls = append(tcp, free[0]), append(tls, free[1])
		s.Flags("-cluster", servers.Members(), "-certs", filepath.Join(f.dir, "ca", s.Name),
			"-admin", "IP:"+free[0], "-admin", "TLS:"+free[1], "-memory-limit", strconv.Itoa(memoryLimit),
			"-heartbeat", "10s", "-timeout", "60s") // avoid spurious elections and timeouts on a busy machine
	}
	return servers, tcp, tls, nil
}

// admin runs dc_admin in the cluster's directory and returns its output.
func (f *testCluster) admin(args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(f.bin, "dc_admin"), args...)
	cmd.Dir = f.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// findLeader waits for a leader, and returns the leader and the remaining nodes.
func (f *testCluster) findLeader(t *testing.T) (leader *daemons.Server, others daemons.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	leader, err := daemons.Leader(ctx, f.servers)
	testutil.OK(t, err)
	return leader, f.servers.Without(leader)
}

// serverID returns the Raft server ID of node s.
func serverID(t *testing.T, s *daemons.Server) string {
	t.Helper()
	st, err := s.Status(t.Context())
	testutil.OK(t, err)
	return st.ID
}

// loadCert loads the certificate that was issued to name by the CA in the directory ca.
func loadCert(t *testing.T, ca, name string) *tlsconf.Source {
	t.Helper()
	s, err := tlsconf.Load(tlsconf.Dir(filepath.Join(cluster.dir, ca, name)), slog.New(slog.DiscardHandler))
	testutil.OK(t, err)
	return s
}

// client connects to node s over TLS with a client certificate, as a web server would.
func (f *testCluster) client(t *testing.T, s *daemons.Server) *client.Client {
	t.Helper()
	tls := &wire.TLS{Config: loadCert(t, "ca", "web1").Client(tlsconf.ClientOptions{Host: "127.0.0.1",
		Roles: []tlsconf.Role{tlsconf.Node}})}
	c, err := client.Dial(s.Listen.String(), client.WithDialer(s.Listen.WithTLS(tls).Dial),
		client.WithTimeout(testutil.Timeout))
	testutil.OK(t, err)
	return c
}

// A baseline records the state of the cluster before an attack, for comparison afterwards.
type baseline struct {
	t       *testing.T
	members string
	pids    []int
	memory  []int64
	planted []byte
}

// planted is the data of the session that each test stores before its attack. Attackers must never see it.
var planted = []byte("a session that nobody may see")

// expectUnharmed stores a session and records the state of the cluster. When the test ends, it checks that the state is
// unchanged and that no process's peak memory exceeded maxMemory.
func expectUnharmed(t *testing.T) *baseline {
	t.Helper()
	testutil.NeedsLinux(t, "/proc")
	// Use a unique session ID, because "go test -count" repeats the test against the same cluster.
	w := &baseline{t: t, members: memberList(t), planted: fmt.Appendf(nil, "planted %d", time.Now().UnixNano())}
	c := cluster.client(t, cluster.servers[0])
	defer c.Close()
	testutil.OK(t, c.Add(t.Context(), w.planted, planted, time.Hour))
	for _, p := range cluster.processes() {
		w.pids = append(w.pids, p.Pid())
		// Reset the kernel's record of the process's peak memory (VmHWM).
		testutil.OK(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.Pid()), []byte("5"), 0))
		w.memory = append(w.memory, peakMemory(t, p))
	}
	t.Cleanup(w.verify)
	return w
}

func (f *testCluster) processes() (all []*procs.Process) {
	for _, s := range f.servers {
		all = append(all, &s.Process)
	}
	return append(all, f.proxy)
}

// peakMemory returns the peak resident memory of p, in bytes, since expectUnharmed last reset the counter.
func peakMemory(t *testing.T, p *procs.Process) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	testutil.OK(t, err)
	for line := range strings.Lines(string(b)) {
		if text, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			kb, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "kB")), 10, 64)
			testutil.OK(t, err)
			return kb << 10
		}
	}
	t.Fatal("no VmHWM")
	return 0
}

func memberList(t *testing.T) string {
	t.Helper()
	c := cluster.servers[0].Admin()
	defer c.Close()
	members, err := c.Members(context.Background())
	testutil.OK(t, err)
	var b strings.Builder
	for _, m := range members {
		fmt.Fprintf(&b, "%s at %s, voter %t\n", m.Name, m.Address, m.Voter)
	}
	return b.String()
}

// verify checks that the attack did no harm. The cluster must still serve requests. Its processes, its members and the
// session stored before the attack must be unchanged. No process's peak memory may have exceeded maxMemory.
func (w *baseline) verify() {
	t := w.t
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	for i, p := range cluster.processes() {
		testutil.OK(t, p.Died())
		if p.Pid() != w.pids[i] {
			t.Errorf("%s was restarted", p.Name)
		}
	}
	clients := []*client.Client{}
	for _, s := range cluster.servers {
		clients = append(clients, cluster.client(t, s))
	}
	proxied, err := client.Dial("UNIX:" + cluster.socket)
	testutil.OK(t, err)
	clients = append(clients, proxied)
	began := time.Now()
	for i, c := range clients {
		defer c.Close()
		name := cluster.processes()[i].Name
		n := 0
		testutil.Until(t, func() error { // the cluster may first have to work off a backlog from the attack
			n++
			added := fmt.Appendf(nil, "%s after, %d of %s", t.Name(), n, name)
			if err := c.Add(ctx, added, []byte("data"), time.Minute); err != nil {
				return fmt.Errorf("ADD through %s: %w", name, err)
			}
			for _, other := range clients {
				if got, err := other.Get(ctx, added); err != nil || string(got) != "data" {
					return fmt.Errorf("GET of the session added through %s: got %q, %w", name, got, err)
				}
			}
			return nil
		})
		if got, err := c.Get(ctx, w.planted); err != nil || string(got) != string(planted) {
			t.Errorf("GET of the session stored before the attack: got %q, %v", got, err)
		}
	}
	t.Logf("all processes responded within %v after the attack", time.Since(began).Round(time.Millisecond))
	// Check the memory last, so that the peak includes the backlog.
	for i, p := range cluster.processes() {
		most := peakMemory(t, p)
		t.Logf("%s: %d MiB before the attack, peak %d MiB", p.Name, w.memory[i]>>20, most>>20)
		if most > maxMemory {
			t.Errorf("%s used too much memory: peak %d MiB, want at most %d MiB", p.Name, most>>20, maxMemory>>20)
		}
	}
	if got := memberList(t); got != w.members {
		t.Errorf("members changed: got\n%swant\n%s", got, w.members)
	}
}

// attackUntilLogged repeats attack until the log of s has a line that contains all the given words. Repeating is
// necessary because the log is rate limited and may drop the first message. The test fails if more lines match than the
// rate limit allows.
func attackUntilLogged(t *testing.T, s *daemons.Server, attack func(), words ...string) {
	t.Helper()
	count := func() (n int) {
		for line := range strings.Lines(s.Log()) {
			if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
				n++
			}
		}
		return n
	}
	testutil.Until(t, func() error {
		if attack(); count() == 0 {
			return fmt.Errorf("%s has not logged %q", s.Name, words)
		}
		return nil
	})
	n := count()
	allowed := 10 + int(time.Since(cluster.started).Seconds()) // a burst of ten messages, then one per second
	if n > allowed {
		t.Errorf("%s logged %q %d times, want at most %d", s.Name, words, n, allowed)
	}
}

// dial opens a connection that is closed when the test ends.
func dial(t *testing.T, network, at string) net.Conn {
	t.Helper()
	c, err := net.Dial(network, at)
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// expectSilentClose fails the test unless the server closes c without sending any data.
func expectSilentClose(t *testing.T, what string, c net.Conn) {
	t.Helper()
	testutil.OK(t, c.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	got, err := io.ReadAll(c)
	if len(got) > 0 {
		t.Errorf("%s: got response %.200q, want none", what, got)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s: the connection was left open", what)
	}
}
