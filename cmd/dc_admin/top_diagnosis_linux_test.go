package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/client"
)

// A slowCluster is a three-node cluster under light load, in which a test can slow down a disk, a CPU or the network.
type slowCluster struct {
	nodes []*daemons.Server
	disk  *atomic.Bool  // While disk is true, the disk of the cluster's first node is slowed down.
	delay *atomic.Int64 // one-way latency between nodes, in nanoseconds
	group string        // group is the path of the cgroup that limits the CPU time of the cluster's first node.
}

func newSlowCluster(t *testing.T) *slowCluster {
	t.Helper()
	bin, err := testutil.Programs(t.TempDir(), "dc_server")
	testutil.OK(t, err)
	c := &slowCluster{delay: new(atomic.Int64), group: fmt.Sprint("/sys/fs/cgroup/cpu/dc_admin-test-", os.Getpid())}
	if err := os.Mkdir(c.group, 0o755); err != nil {
		t.Skip("this test needs a CPU cgroup: ", err)
	}
	t.Cleanup(func() { testutil.Eventually(t, "the group is empty", func() bool { return os.Remove(c.group) == nil }) })
	dir, slow := testutil.SlowDisk(t, 400<<20, 120*time.Millisecond)
	c.disk = slow
	program := []string{filepath.Join(bin, "dc_server")}
	c.nodes, err = daemons.NewCluster(daemons.Config{Program: program, Dir: t.TempDir()}, 3)
	testutil.OK(t, err)
	c.nodes[0].Dir = filepath.Join(dir, "data")
	var members, reached []string
	for _, n := range c.nodes {
		reached = append(reached, c.relay(t, n.Peer))
		members = append(members, n.Name+"="+reached[len(reached)-1])
	}
	for i, n := range c.nodes {
		n.Flags("-peer", n.Peer, "-advertise", reached[i], "-cluster", strings.Join(members, ","), "-insecure-peer",
			"-disk-reserve", "0", "-heartbeat", "2s")
		t.Cleanup(n.Kill)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, err = daemons.Start(ctx, c.nodes)
	testutil.OK(t, err)
	pid := strconv.Itoa(c.nodes[0].Pid())
	testutil.OK(t, os.WriteFile(filepath.Join(c.group, "cgroup.procs"), []byte(pid), 0o644))
	for _, n := range c.nodes {
		t.Cleanup(startLoad(t, n, "127.0.0.1", 2, 5*time.Millisecond))
	}
	return c
}

// limitCPU limits the first node to µs microseconds of CPU time per 100 ms. A value of -1 removes the limit.
func (c *slowCluster) limitCPU(t *testing.T, µs int) {
	t.Helper()
	testutil.OK(t, os.WriteFile(filepath.Join(c.group, "cpu.cfs_quota_us"), []byte(strconv.Itoa(µs)), 0o644))
}

// relay starts a TCP proxy that forwards connections to the given address, and returns the proxy's own address. The
// proxy delays traffic in both directions by c.delay.
func (c *slowCluster) relay(t *testing.T, to string) (at string) {
	l := testutil.Listen(t, "tcp")
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil {
				from.Close()
				continue
			}
			go c.copyDelayed(there, from)
			go c.copyDelayed(from, there)
		}
	}()
	return l.Addr().String()
}

func (c *slowCluster) copyDelayed(to, from net.Conn) {
	defer to.Close()
	type piece struct {
		data []byte
		due  time.Time
	}
	line := make(chan piece, 10_000)
	go func() {
		defer close(line)
		for b := make([]byte, 64<<10); ; {
			n, err := from.Read(b)
			if err != nil {
				return
			}
			line <- piece{slices.Clone(b[:n]), time.Now().Add(time.Duration(c.delay.Load()))}
		}
	}()
	for p := range line {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.data); err != nil {
			from.Close()
		}
	}
}

// startLoad starts the given number of clients, which keep adding sessions to node n until stop is called. The clients
// connect from the given local IP address, and pause for the given duration between requests.
func startLoad(t *testing.T, n *daemons.Server, from string, clients int, pause time.Duration) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i := range clients {
		c, err := client.New(n.Listen.String(), client.WithDialer(func(ctx context.Context) (net.Conn, error) {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
			return d.DialContext(ctx, "tcp", strings.TrimPrefix(n.Listen.String(), "IP:"))
		}))
		testutil.OK(t, err)
		wg.Go(func() {
			defer c.Close()
			for k := 0; ctx.Err() == nil; k++ {
				_ = c.Add(ctx, fmt.Appendf(nil, "%s %s %d %d", n.Name, from, i, k), make([]byte, 200), time.Minute)
				time.Sleep(pause)
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// TestTopNamesTheCause checks that "dc_admin top" lists the real cause first when a cluster is slowed down by a disk, a
// CPU, the network or a single client.
func TestTopNamesTheCause(t *testing.T) {
	if testutil.Times(0, 1) == 0 {
		t.Skip("too slow on a busy machine; run \"make soak\"")
	}
	c := newSlowCluster(t)
	first := c.nodes[0]
	leads := func(n *daemons.Server) {
		testutil.Until(t, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			if l, err := daemons.Leader(ctx, c.nodes); err != nil || l == n {
				return err
			}
			return errors.Join(errors.New("the node is not the leader yet"), n.Admin().Transfer(ctx, n.Name))
		})
	}
	top := func() string {
		return mustRun(t, "-connect", "UNIX:"+filepath.Join(c.nodes[2].Dir, "admin.sock"), "top", "-once")
	}
	var flood func()
	// A slowdown stays visible in the statistics for several seconds. Consecutive test cases must therefore slow down
	// different resources, or a case could pass on the effect of its predecessor.
	for _, one := range []struct {
		name, says string
		leader     *daemons.Server
		begin, end func()
	}{
		{"a follower's disk", `^n1: slow disk: an fsync takes \d+ms; writes can still commit on n\d and n\d`,
			c.nodes[1],
			func() { c.disk.Store(true) }, func() { c.disk.Store(false) }},
		{"the processor", `^n1: short of CPU: dc_server waits for a core \d+% of the time`, c.nodes[1],
			func() { c.limitCPU(t, 3000) }, func() { c.limitCPU(t, -1) }},
		{"the network", `^n1: the other voters take \d+ms to respond, which delays requests: the network`, first,
			func() { c.delay.Store(int64(20 * time.Millisecond)) }, func() { c.delay.Store(0) }},
		{"the leader's disk",
			`^n1: slow disk: an fsync takes \d+ms; this delays writes, because the node is the leader`, first,
			func() { c.disk.Store(true) }, func() { c.disk.Store(false) }},
		{"a client", `^n1: one client sends \d+% of its requests: 127.0.0.2`, c.nodes[1],
			func() { c.limitCPU(t, 20_000); flood = startLoad(t, first, "127.0.0.2", 50, 0) },
			func() { flood(); c.limitCPU(t, -1) }},
	} {
		t.Run(one.name, func(t *testing.T) {
			leads(one.leader)
			begins := regexp.MustCompile(one.says)
			sees := func() bool {
				_, table, _ := strings.Cut(top(), " LAG\n")
				_, problems, _ := strings.Cut(table, "\n\n")
				problems = strings.TrimPrefix(problems, "warning: ")
				return begins.MatchString(strings.Join(strings.Fields(problems), " "))
			}
			defer one.end()
			one.begin()
			testutil.Until(t, func() error {
				if !sees() {
					return errors.New(top())
				}
				return nil
			})
			t.Log(top())
		})
	}
}
