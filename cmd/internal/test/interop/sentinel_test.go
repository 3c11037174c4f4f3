package interop

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// The script of a Sentinel client takes a key and the Redis ports of the nodes, which it uses as its Sentinels with
// default settings. It sends the password in $REDIS_PASSWORD to the master, but normally none to the Sentinels.
// It adds the numbers 0, 1, 2 and so on to the set at that key until it is killed, and prints each number whose write
// was acknowledged. After an error it continues with the next number.

// TestSentinel checks that Sentinel clients write again after the leader is killed, without a proxy, and that no
// acknowledged write is lost. It logs the longest time for which each client could not write.
func TestSentinel(t *testing.T) {
	needs(t)
	t.Parallel()
	f, addresses := newSentinelCluster(t)
	leader := f.waitForLeader(t)
	// List the leader first, so that most clients lose their Sentinel together with their master.
	ports := []string{port(addresses[leader])}
	for _, n := range f.nodes.Without(leader) {
		ports = append(ports, port(addresses[n]))
	}

	ioredis := script("sentinel.js", "node", "npm")
	ioredis.modules = []string{"ioredis@6.2.0"}
	writers := make(map[string]*sentinelWriter)
	for name, w := range map[string]framework{
		"ioredis":  ioredis,
		"redis-py": script("sentinel.py", "/usr/bin/python3", "/usr/share/doc/python3-redis"),
		"redis-rb": script("sentinel.rb", "/usr/bin/ruby", "/usr/share/doc/ruby-redis"),
		"Predis":   script("sentinel.php", "php", "/usr/share/php/Predis"),
		"go-redis": {command: []string{goClients(), "sentinel"}, needs: []string{goClients()}},
	} {
		t.Run(name, func(t2 *testing.T) {
			needs(t2, w.needs...)
			w.installModules(t, t2)
			writers[name] = w.startSentinelWriter(t, name, ports)
			writers[name].awaitWrites(t2)
		})
	}

	// The leader may have changed on a busy machine. The clients are then spread over several nodes.
	leader, killed := f.waitForLeader(t), time.Now()
	leader.Kill()
	survivor := addresses[f.waitForLeader(t)]
	for name, w := range writers {
		t.Run(name+" with the leader killed", func(t *testing.T) {
			w.awaitWrites(t)
			w.stop()
			t.Logf("%s: %d writes acknowledged, longest pause %v", name, len(w.acked), w.longestPause(killed))
			w.wantNoLoss(t, survivor, "0", name)
		})
	}
}

// TestSentinelWithHungLeader freezes the leader while node-redis writes under an access rule that allows no channel.
// The client's connection stays open, so only Sentinel's events can make it switch.
func TestSentinelWithHungLeader(t *testing.T) {
	client := script("sentinel_node_redis.js", "node", "npm")
	client.modules = []string{"redis@6.4.0"}
	needs(t, client.needs...)
	t.Parallel()
	client.installModules(t, t)
	f, addresses := newSentinelCluster(t, "-listener-name", "shop")
	f.admin(t, "access", "allow", "shop", "-db", "1")
	leader := f.waitForLeader(t)
	// The client gets its events from one Sentinel, which must not hang too.
	follower := addresses[f.nodes.Without(leader)[0]]
	conn := dialWithPassword(t, follower)
	testutil.Eventually(t, "the follower enforces the rule", func() bool {
		_, err := conn.Do("GET", "in database 0")
		return strings.Contains(fmt.Sprint(err), "NOPERM")
	})
	w := client.startSentinelWriter(t, "node-redis", []string{port(follower)})
	w.awaitWrites(t)

	frozen := time.Now()
	testutil.OK(t, leader.Freeze())
	w.awaitWrites(t)
	w.stop()
	t.Logf("%d writes acknowledged, longest pause %v", len(w.acked), w.longestPause(frozen))
	w.wantNoLoss(t, follower, "1", "node-redis")
	leader.Kill()
}

// dialWithPassword logs in to a Redis port of a cluster from newSentinelCluster.
func dialWithPassword(t *testing.T, address string) *workload.Conn {
	conn, err := workload.Dial(address, testutil.Timeout)
	testutil.OK(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = conn.Do("AUTH", sentinelPassword)
	testutil.OK(t, err)
	return conn
}

// sentinelPassword is the password of the nodes' Redis ports.
const sentinelPassword = "only-for-this-test"

// newSentinelCluster starts three nodes that have Redis ports, and returns the address of each node's Redis port.
func newSentinelCluster(t *testing.T, flags ...string) (*testCluster, map[*daemons.Server]string) {
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	passwordFile := filepath.Join(t.TempDir(), "password")
	testutil.OK(t, os.WriteFile(passwordFile, []byte(sentinelPassword), 0o600))
	nodes, err := daemons.NewCluster(cfg, 3, flags...)
	testutil.OK(t, err)
	nodes.KillOnCleanup(t)
	addresses := make(map[*daemons.Server]string)
	for _, n := range nodes {
		addresses[n] = freeEndpoints(t).redis
		n.Command = append(n.Command, "-redis", "IP:"+addresses[n], "-sentinel", "mymaster",
			"-redis-password-file", passwordFile)
	}
	f := &testCluster{nodes: nodes}
	f.ensureRunning(t)
	t.Cleanup(func() { f.checkNoWarnings(t) })
	return f, addresses
}

// A sentinelWriter is a running script of a Sentinel client.
type sentinelWriter struct {
	stop func() // kills the script, and waits until its output has been read

	mu    sync.Mutex
	acked []acknowledgment
}

// An acknowledgment is a number that a script has printed, and the time at which it did.
type acknowledgment struct {
	number string
	at     time.Time
}

// startSentinelWriter starts the script of a Sentinel client, which runs at most until the test ends.
func (w *framework) startSentinelWriter(t *testing.T, key string, ports []string) *sentinelWriter {
	ctx, kill := context.WithCancel(t.Context())
	cmd := w.cmd(ctx, append([]string{key}, ports...)...)
	var stderr strings.Builder
	cmd.Stderr, cmd.Env = &stderr, append(cmd.Env, "REDIS_PASSWORD="+sentinelPassword)
	stdout, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	var reading sync.WaitGroup
	writer := &sentinelWriter{stop: func() { kill(); reading.Wait() }}
	testutil.OK(t, cmd.Start())
	reading.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			writer.mu.Lock()
			writer.acked = append(writer.acked, acknowledgment{lines.Text(), time.Now()})
			writer.mu.Unlock()
		}
		_ = cmd.Wait() // The exit status only says that the script was killed.
	})
	t.Cleanup(func() {
		if writer.stop(); t.Failed() {
			t.Logf("%s:\n%s", key, stderr.String()[max(0, stderr.Len()-1000):])
		}
	})
	return writer
}

// awaitWrites waits until several more writes have been acknowledged.
func (w *sentinelWriter) awaitWrites(t *testing.T) {
	count := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.acked)
	}
	want := count() + 10
	testutil.Eventually(t, "the client writes", func() bool { return count() >= want })
}

// wantNoLoss checks that the node at address has all acknowledged writes under key in the database db. The script must
// have been stopped.
func (w *sentinelWriter) wantNoLoss(t *testing.T, address, db, key string) {
	conn := dialWithPassword(t, address)
	_, err := conn.Do("SELECT", db)
	testutil.OK(t, err)
	for _, a := range w.acked {
		if reply, err := conn.Do("SISMEMBER", key, a.number); reply != "1" {
			t.Fatalf("the acknowledged write %s is lost: SISMEMBER returns %q, %v", a.number, reply, err)
		}
	}
}

// longestPause returns the longest time between two acknowledgments that ended after the given time. The script must
// have been stopped.
func (w *sentinelWriter) longestPause(after time.Time) (longest time.Duration) {
	first := slices.IndexFunc(w.acked, func(a acknowledgment) bool { return a.at.After(after) })
	for i := max(first, 1); i < len(w.acked); i++ {
		longest = max(longest, w.acked[i].at.Sub(w.acked[i-1].at))
	}
	return longest.Round(time.Millisecond)
}
