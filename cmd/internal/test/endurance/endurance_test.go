package endurance

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

const (
	samplesPerPeriod = 30
	// minGrowthRun is the shortest run in which growth is a failure. The Raft log takes about a quarter of an hour to
	// reach the size that a node keeps.
	minGrowthRun = 30 * time.Minute
)

// TestEndurance runs the mixed load for the duration in DISTCACHE_ENDURANCE.
func TestEndurance(t *testing.T) {
	setting := os.Getenv("DISTCACHE_ENDURANCE")
	if setting == "" {
		t.Skip(`"make endurance" runs this test`)
	}
	duration, err := time.ParseDuration(setting)
	if err != nil || duration < time.Minute {
		t.Fatalf("the duration must be at least 1m, such as 1h, but is %q", setting)
	}
	c := startCluster(t)
	c.storeFiller(t)
	for server := range len(c.nodes) + 1 {
		c.fillPageCache(t, server)
	}
	load := startLoad(t, c)
	var used usage
	ticker := time.NewTicker(duration / (periods * samplesPerPeriod))
	defer ticker.Stop()
	for period := range periods {
		if period > 0 {
			c.restartOne(t, period)
		}
		for range samplesPerPeriod {
			<-ticker.C
			used.sample(t, c, period)
		}
		t.Logf("period %d of %d: %v", period+1, periods, load)
		if t.Failed() {
			return
		}
	}
	load.stop()
	c.logCPU(t)

	t.Log("the median of each period:")
	for _, s := range used {
		if t.Log(s); duration >= minGrowthRun && s.grows() {
			t.Errorf("%s: still growing in the last third of the run", s.name)
		}
	}
	if duration < minGrowthRun {
		t.Logf("growth was not checked, because the run was shorter than %v", minGrowthRun)
	}

	for _, n := range c.nodes {
		checkLog(t, n)
	}
	c.nodes.Kill()
	c.start(t)
	load.check()
	admin := c.nodes[0].Admin()
	defer admin.Close()
	if report, err := admin.Verify(t.Context()); err != nil || !report.OK {
		t.Errorf("the nodes do not have the same data: %+v, %v", report, err)
	}
}

// A cluster is three nodes and a proxy. All connections use TLS, except those to the proxy's Unix sockets.
type cluster struct {
	nodes daemons.Cluster
	proxy *procs.Process
	// These are the paths of the proxy's sockets.
	proxySessions, proxyRedis, proxyAdmin string

	redis     []string // redis holds the HOST:PORT of each node's Redis listener.
	clientTLS *tls.Config
}

func startCluster(t *testing.T) *cluster {
	dir := testutil.ShortDir(t)
	path := func(name string) string { return filepath.Join(dir, name) }
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin")
	testutil.OK(t, err)
	admin := func(args ...string) {
		if out, err := exec.Command(filepath.Join(bin, "dc_admin"), args...).CombinedOutput(); err != nil {
			t.Fatalf("dc_admin %v: %v\n%s", args, err, out)
		}
	}
	admin("certs", "init", path("ca"))
	admin("certs", "new", path("ca"), "client", "web", "127.0.0.1")
	admin("seal-key", path("key"), "-epoch", "1m") // The nodes erase a key every minute.
	source, err := tlsconf.Load(tlsconf.Dir(path("ca/web")), slog.New(slog.DiscardHandler))
	testutil.OK(t, err)

	c := &cluster{proxySessions: path("sessions"), proxyRedis: path("redis"), proxyAdmin: path("admin"),
		clientTLS: source.Client(tlsconf.ClientOptions{Roles: []tlsconf.Role{tlsconf.Node}})}
	env := []string{"GOGC="} // The programs run with their own garbage collector settings.
	config := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Env: env, Dir: dir}
	c.nodes, err = daemons.NewCluster(config, 3)
	testutil.OK(t, err)
	c.redis, err = procs.FreeAddresses(len(c.nodes))
	testutil.OK(t, err)
	for i, n := range c.nodes {
		admin("certs", "new", path("ca"), "node", n.Name, "127.0.0.1")
		testutil.CopyFile(t, path("key"), path(n.Name+".key"))
		testutil.OK(t, n.UseTLS())
		n.Flags("-cluster", c.nodes.Members(), "-certs", path("ca/"+n.Name), "-seal", path(n.Name+".key"),
			"-redis", "TLS:"+c.redis[i])
	}
	c.nodes.KillOnCleanup(t)
	c.start(t)
	c.proxy = c.nodes.Proxy("proxy", bin, "-certs", path("ca/web"), "-listen", "UNIX:"+c.proxySessions,
		"-redis", "UNIX:"+c.proxyRedis, "-admin", "UNIX:"+c.proxyAdmin)
	c.proxy.Env = env
	c.proxy.KillOnCleanup(t)
	testutil.OK(t, c.proxy.Start())
	testutil.Eventually(t, "the proxy to start", func() bool { return strings.Contains(c.proxy.Log(), "started") })
	return c
}

// start starts the nodes that are not running, and waits for a leader.
func (c *cluster) start(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, err := daemons.Start(ctx, c.nodes)
	testutil.OK(t, err)
}

// restartOne restarts n2 or n3, in turn. The node is the leader in the first two restarts, and is killed in the third.
// Node n1 leads for a while in the first two thirds of the run, so that its later use of memory has a precedent.
func (c *cluster) restartOne(t *testing.T, number int) {
	index := 1 + number%2
	n := c.nodes[index]
	if number <= 2 {
		c.makeLeader(t, n)
	}
	if number == 3 {
		n.Kill()
	}
	testutil.OK(t, n.Stop())
	checkLog(t, n)
	c.start(t)
	c.fillPageCache(t, index)
	if number == 2 {
		c.makeLeader(t, c.nodes[0])
	}
}

func (c *cluster) makeLeader(t *testing.T, n *daemons.Server) {
	admin := n.Admin()
	defer admin.Close()
	testutil.Until(t, func() error {
		if status, err := admin.Status(t.Context()); err != nil || status.Leader == n.Name {
			return err
		}
		return admin.Transfer(t.Context(), n.Name)
	})
}

// checkLog fails the test if n has blamed a connection from another node. All of them are legitimate, but a
// handshake may time out on a busy machine.
func checkLog(t *testing.T, n *daemons.Server) {
	for line := range strings.Lines(n.Log()) {
		if strings.Contains(line, "peer port: connection refused") && !strings.Contains(line, "i/o timeout") {
			t.Errorf("%s has logged: %s", n.Name, line)
		}
	}
}

// logCPU logs the CPU time of the processes that have never restarted.
func (c *cluster) logCPU(t *testing.T) {
	for _, p := range []*procs.Process{&c.nodes[0].Process, c.proxy} {
		used, err := p.Usage()
		testutil.OK(t, err)
		t.Logf("%s has used %v of CPU time", p.Name, used.CPU)
	}
}

// dialRedis connects to the Redis listener of a node, or of the proxy. The parameter n may be any natural number.
func (c *cluster) dialRedis(n int) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: replyTimeout}
	if n %= len(c.redis) + 1; n < len(c.redis) {
		return tls.DialWithDialer(dialer, "tcp", c.redis[n], c.clientTLS)
	}
	return dialer.Dial("unix", c.proxyRedis)
}
