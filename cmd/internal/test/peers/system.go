package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	redisconn "github.com/distcache/distcache/internal/test/workload"
)

// A system is a set of running servers that a subcommand measures: distcache or Redis.
type system struct {
	*lab
	name    string
	nodes   daemons.Cluster  // nodes is nil for Redis.
	servers []*procs.Process // servers holds the processes of the nodes, or of Redis.
	proxies []*procs.Process
	// producers and consumers are Redis addresses. With proxies, they lead to two different ones.
	producers, consumers string
}

// start starts p, and kills it at the end of the current scope.
func (l *lab) start(p *procs.Process) {
	l.cleanup(p.Kill)
	l.check(p.Start())
}

func (l *lab) freeAddress() string {
	free, err := procs.FreeAddresses(1)
	l.check(err)
	return free[0]
}

// serverConfig returns the configuration for dc_server processes of b, with a new directory.
func (l *lab) serverConfig(b build) daemons.Config {
	return daemons.Config{Program: []string{filepath.Join(b.dir, "dc_server")}, Dir: l.tempDir()}
}

// startNodes starts a standalone node or a cluster of b, and waits for a leader.
func (l *lab) startNodes(b build, count int, flags ...string) *system {
	cluster, err := daemons.NewCluster(l.serverConfig(b), count, flags...)
	l.check(err)
	if count == 1 {
		cluster[0].Flags(flags...)
	}
	s := &system{lab: l, name: b.name, nodes: cluster}
	for _, n := range cluster {
		s.servers = append(s.servers, &n.Process)
		l.start(&n.Process)
	}
	s.leader()
	return s
}

// startStandalone starts one standalone node of each build, with a Redis port and the given flags.
func (l *lab) startStandalone(flags ...string) (systems []*system) {
	for _, b := range l.builds {
		at := l.freeAddress()
		s := l.startNodes(b, 1, append([]string{"-redis", "IP:" + at, "-timeout", "1m"}, flags...)...)
		s.producers, s.consumers = at, at
		systems = append(systems, s)
	}
	return systems
}

// leader waits until the nodes have a leader, and returns it.
func (s *system) leader() *daemons.Server {
	ctx, cancel := context.WithTimeout(s.ctx, stepTimeout)
	defer cancel()
	leader, err := daemons.Leader(ctx, s.nodes)
	for _, n := range s.nodes {
		if err != nil {
			err = errors.Join(err, n.Died())
		}
	}
	s.check(err)
	return leader
}

// startProxied starts three nodes of each build behind two proxies, and then Redis if it is installed. All processes of
// distcache get the flags.
func (l *lab) startProxied(flags ...string) (systems []*system) {
	for _, b := range l.builds {
		s := l.startNodes(b, nodes, flags...)
		s.producers, s.consumers = s.startProxy(b, s.nodes, flags...), s.startProxy(b, s.nodes, flags...)
		s.awaitWrites()
		systems = append(systems, s)
	}
	return append(systems, l.startRedis()...)
}

// startProxy starts a dc_client of b that prefers the servers in the given order, and returns its Redis address.
func (s *system) startProxy(b build, servers daemons.Cluster, flags ...string) string {
	at, name := s.freeAddress(), fmt.Sprint("proxy", len(s.proxies)+1)
	proxy := servers.Proxy(name, b.dir, append([]string{"-redis", "IP:" + at}, flags...)...)
	s.proxies = append(s.proxies, proxy)
	s.start(proxy)
	return at
}

// installed reports whether program is in $PATH. If not, it prints that the program is skipped, and names its source.
func (l *lab) installed(program, source string) bool {
	_, err := exec.LookPath(program)
	if err != nil {
		l.logf("skipping %s: it is not in $PATH (install %s)", program, source)
	}
	return err == nil
}

// startOther starts a third-party server, and returns its process and its address. It does not wait for the server.
func (l *lab) startOther(name string, flags func(port, dir string) []string, more ...string) (*procs.Process, string) {
	at := l.freeAddress()
	_, port, _ := strings.Cut(at, ":")
	p := &procs.Process{Name: name, Command: slices.Concat([]string{name}, flags(port, l.tempDir()), more)}
	l.start(p)
	return p, at
}

// startRedis starts one Redis server with appendfsync always. It returns no system if Redis is not installed.
func (l *lab) startRedis(flags ...string) []*system {
	if !l.installed("redis-server", redisPackage) {
		return nil
	}
	durable := []string{"--appendonly", "yes", "--appendfsync", "always"}
	return []*system{l.startSingle("Redis", "redis-server", append(durable, flags...)...)}
}

// startSingle starts one server of a program that takes the flags of Redis, as the system with the given name.
func (l *lab) startSingle(name, program string, flags ...string) *system {
	p, at := l.startOther(program, redisFlags(flags...))
	s := &system{lab: l, name: name, servers: []*procs.Process{p}, producers: at, consumers: at}
	s.awaitWrites()
	return s
}

// awaitWrites waits until both Redis addresses of s accept writes to collections.
func (s *system) awaitWrites() { s.awaitWritesAt(s.producers, s.consumers) }

// awaitWritesAt waits until each of the Redis addresses accepts writes to collections.
func (l *lab) awaitWritesAt(addresses ...string) {
	for _, at := range addresses {
		l.until(func() error {
			conn, err := redisconn.Dial(at, stepTimeout)
			if err == nil {
				_, err = conn.Do("HSET", "ready", "at", at)
				err = errors.Join(err, conn.Close())
			}
			return err
		})
	}
}

// dial opens n connections to benchmarkDB at a Redis address. They last until the end of the current scope.
func (l *lab) dial(at string, n int) (conns []*redisconn.Conn) {
	for range n {
		conn, err := redisconn.Dial(at, stepTimeout)
		l.check(err)
		l.cleanup(func() { conn.Close() })
		_, err = conn.Do("SELECT", strconv.Itoa(benchmarkDB))
		l.check(err)
		conns = append(conns, conn)
	}
	return conns
}

func (l *lab) usageOf(p *procs.Process) procs.Usage {
	u, err := p.Usage()
	l.check(err)
	return u
}

// meter calls work, which returns how many operations it has completed. It then adds to t the CPU time that each
// process of s has used per operation, and the time that the hypervisor has withheld. The parameter what names the
// operation.
func (s *system) meter(t *comparison, column, what string, work func() (operations float64)) {
	before, err := readCPU(s.servers, s.proxies)
	s.check(err)
	operations := work()
	after, err := readCPU(s.servers, s.proxies)
	s.check(err)
	used, leader := after.since(before), 0
	if len(s.nodes) > 1 {
		leader = slices.Index(s.nodes, s.leader())
	}
	cost := used.perOperation(leader, operations)
	t.add(column, what+": CPU µs, leader or only server", cost.leader)
	t.add(column, what+": CPU µs, busiest follower", cost.follower)
	t.add(column, what+": CPU µs, proxies", cost.proxies)
	t.addWithheld(column, what, cost.withheld)
}
