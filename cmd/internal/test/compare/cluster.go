package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	// maxKeys and maxBytes are the limits in the scenarios that set one.
	maxKeys  = 300
	maxBytes = 4 << 20
	// proxyDelay is the round-trip time between proxies and nodes in the scenarios that have a delay.
	proxyDelay = 5 * time.Millisecond

	pollInterval = 50 * time.Millisecond
	// diskReportDelay is how long the leader may take to learn what the other nodes know about their disks.
	diskReportDelay = 1500 * time.Millisecond
)

// A cluster is the nodes and proxies of one run.
type cluster struct {
	scenario
	bin       string
	nodes     daemons.Cluster
	leader    *daemons.Server  // leader is the node that led at the start.
	processes []*procs.Process // processes holds the nodes and proxies that have been started.
	disks     smallDisks
	network   *delaynet.Network // network is nil in a scenario without a delay.
	addresses []string          // addresses holds the Redis addresses that the site connects to.
	// sessionAddress is where the site's TLS server connects, by the same route as addresses[0].
	sessionAddress string
	// abort ends the run with an error.
	abort context.CancelCauseFunc
}

// start starts the cluster with its files in dir. The caller must call stop, even if start fails.
func (c *cluster) start(ctx context.Context, dir string) error {
	redisAt, err := c.startNodes(ctx, dir)
	if err != nil {
		return err
	}
	election, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c.leader, err = daemons.Leader(election, c.nodes)
	if err != nil {
		return err
	}
	switch {
	case c.proxies() > 0:
		err = c.startProxies(ctx)
	case c.is(route, "follower"):
		follower := c.nodes.Without(c.leader)[0]
		c.addresses = []string{redisAt[follower]}
		c.sessionAddress = follower.Listen.String()
	default:
		c.addresses = []string{redisAt[c.leader]}
		c.sessionAddress = c.leader.Listen.String()
	}
	if err != nil {
		return err
	}
	for _, address := range c.addresses {
		if err := until(ctx, func() error { return checkServing(address) }); err != nil {
			return err
		}
	}
	return c.configureDatabases(ctx)
}

func (c *cluster) stop() error {
	for _, p := range c.processes {
		p.Kill()
	}
	if c.network != nil {
		c.network.Close()
	}
	return c.disks.unmount()
}

// startNodes starts the nodes, and returns the Redis address of each.
func (c *cluster) startNodes(ctx context.Context, dir string) (map[*daemons.Server]string, error) {
	count := 3
	if c.is(route, "standalone") {
		count = 1
	}
	addresses, err := procs.FreeAddresses(count)
	if err != nil {
		return nil, err
	}
	config := daemons.Config{Program: []string{filepath.Join(c.bin, "dc_server")}, Dir: dir}
	c.nodes, err = daemons.NewCluster(config, count)
	if err != nil {
		return nil, err
	}
	redisAt := map[*daemons.Server]string{}
	for i, node := range c.nodes {
		redisAt[node] = addresses[i]
		node.Flags(c.nodeFlags(addresses[i])...)
		if c.hasSmallDisk() {
			if err := c.disks.mount(node.Dir); err != nil {
				return nil, err
			}
		}
		if err := c.startProcess(ctx, &node.Process); err != nil {
			return nil, err
		}
	}
	return redisAt, nil
}

func (c *cluster) nodeFlags(redisAddress string) []string {
	reserve := reserveBytes
	switch {
	case c.is(disk, "full"):
		reserve = fullReserveBytes
	case c.is(disk, "outgrown"):
		reserve = outgrownReserveBytes
	}
	flags := []string{"-redis", "IP:" + redisAddress, "-disk-reserve", strconv.Itoa(reserve)}
	if len(c.nodes) > 1 {
		flags = append(flags, "-cluster", c.nodes.Members())
	}
	if c.is(limit, "keys") {
		flags = append(flags, "-sessions", strconv.Itoa(maxKeys))
	}
	if c.has(highLimit) {
		flags = append(flags, "-sessions", "1000000")
	}
	if c.is(limit, "bytes") {
		flags = append(flags, "-max-bytes", strconv.Itoa(maxBytes))
	}
	return flags
}

// startProxies starts proxies that prefer the leader, so that the route does not depend on who won the election.
func (c *cluster) startProxies(ctx context.Context) (err error) {
	if c.has(delay) {
		c.network = delaynet.New(proxyDelay)
		if err := c.network.DelayClients(c.nodes); err != nil {
			return err
		}
	}
	c.addresses, err = procs.FreeAddresses(c.proxies())
	if err != nil {
		return err
	}
	listen, err := procs.FreeAddresses(c.proxies())
	if err != nil {
		return err
	}
	c.sessionAddress = "IP:" + listen[0]
	leaderFirst := append(daemons.Cluster{c.leader}, c.nodes.Without(c.leader)...)
	for i, address := range c.addresses {
		proxy := leaderFirst.Proxy(fmt.Sprint("proxy", i+1), c.bin, "-redis", "IP:"+address, "-listen", "IP:"+listen[i])
		if err := c.startProcess(ctx, proxy); err != nil {
			return err
		}
	}
	return nil
}

// startProcess starts p, and aborts the run if p exits before ctx is canceled.
func (c *cluster) startProcess(ctx context.Context, p *procs.Process) error {
	// Many processes share the CPUs, so more threads would only spend CPU time on waking each other.
	p.Env = []string{"GOMAXPROCS=1"}
	if err := p.Start(); err != nil {
		return err
	}
	c.processes = append(c.processes, p)
	go func() {
		if _, err := p.Wait(ctx); err == nil {
			c.abort(p.Died())
		}
	}()
	return nil
}

// checkServing returns nil if the Redis address executes commands.
func checkServing(address string) error {
	conn, err := workload.Dial(address, replyTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Do("DEL", "ready")
	return err
}

func (c *cluster) configureDatabases(ctx context.Context) error {
	if c.is(limit, "database") {
		if err := c.admin(ctx, "limit", c.database(cacheDB), "-max-keys", strconv.Itoa(maxKeys)); err != nil {
			return err
		}
	}
	switch {
	case c.is(keep, "logins"):
		return c.admin(ctx, "limit", c.database(loginDB), "-keep")
	case c.is(keep, "queue"):
		return c.admin(ctx, "limit", c.database(queueDB), "-keep")
	}
	return nil
}

func (c *cluster) adminSocket() string { return filepath.Join(c.leader.Dir, "admin.sock") }

// admin runs the build's dc_admin.
func (c *cluster) admin(ctx context.Context, args ...string) error {
	flags := []string{"-connect", "UNIX:admin.sock", "-timeout", replyTimeout.String()}
	cmd := exec.CommandContext(ctx, filepath.Join(c.bin, "dc_admin"), append(flags, args...)...)
	cmd.Dir = c.leader.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("dc_admin %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// fillDisks lets another program's file take all but free bytes of each disk, and waits until the nodes have noticed.
func (c *cluster) fillDisks(ctx context.Context, free int64) error {
	if err := c.disks.fill(free); err != nil {
		return err
	}
	for _, node := range c.nodes {
		err := until(ctx, func() error {
			status, err := node.Status(ctx)
			if err == nil && status.DiskFree > free {
				err = fmt.Errorf("%s has not noticed that its disk has filled up", node.Name)
			}
			return errors.Join(err, c.disks.adjust())
		})
		if err != nil {
			return err
		}
	}
	if len(c.nodes) > 1 {
		wait.For(ctx, diskReportDelay)
	}
	return nil
}

// metric returns the value of a metric without labels, from the node that led at the start.
func (c *cluster) metric(ctx context.Context, name string) (float64, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", c.adminSocket())
	}
	transport := http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/metrics", nil)
	if err != nil {
		return 0, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, errors.Join(fmt.Errorf("%s has no metric %s", c.leader.Name, name), lines.Err())
}

// until calls f until it returns nil. After replyTimeout, or when ctx is canceled, it returns the last error of f.
func until(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	for {
		if err := f(); err == nil || ctx.Err() != nil {
			return err
		}
		wait.For(ctx, pollInterval)
	}
}
