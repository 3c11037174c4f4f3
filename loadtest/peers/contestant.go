package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/loadtest"
)

// nodes is the number of servers in each benchmarked cluster.
const nodes = 3

const (
	requestTimeout = 5 * time.Second  // requestTimeout limits each request. It is longer than any server's own timeout.
	readyTimeout   = 30 * time.Second // readyTimeout is how long servers may take to become ready after they start.
)

// idLen is the length in bytes of the session IDs that package loadtest generates. It matches a TLS session ID.
const idLen = 32

// sessionTimeout is the TTL of the benchmark's sessions, for the protocols in which the benchmark sets a TTL.
const sessionTimeout = time.Hour

// A kind describes one server configuration that can be benchmarked.
type kind struct {
	name    string // the contestant's name in flags and in the report's tables
	about   string // the description in the report
	program string // the name of the server binary
	debian  string // the Debian package that provides the binary; "" for dc_server
	version string // the flag that prints the program's version
	new     func(program, dir string) (contestant, error)
	// comparedWith names the other server configurations that the report compares with this configuration.
	comparedWith []string
	fronts       bool // whether the flag -fronts (compare the Redis and memcached protocols) selects this configuration
	// Configurations with the same nonempty group share one set of server processes.
	group  string
	speaks protocol // the protocol that workers use to talk to dc_server
}

// kinds lists all server configurations, in the order of the report.
var kinds = []kind{
	{name: "bolt", about: "three dc_server, default settings", program: "dc_server", version: "-version",
		new: newDistcache("bolt"), comparedWith: []string{"etcd", "redis"}},
	{name: "wal", about: "three dc_server -raft-log wal", program: "dc_server", version: "-version",
		new: newDistcache("wal"), comparedWith: []string{"etcd", "redis"}},
	{name: "own1", about: "one dc_server, distcache protocol", program: "dc_server", version: "-version",
		new: newNodes(1), fronts: true, group: "one", speaks: nativeProtocol},
	{name: "mc1", about: "the same, memcached text protocol", program: "dc_server", version: "-version",
		new: newNodes(1), fronts: true, group: "one", speaks: memcachedText,
		comparedWith: []string{"own1", "memcached"}},
	{name: "resp1", about: "the same, Redis protocol", program: "dc_server", version: "-version",
		new: newNodes(1), fronts: true, group: "one", speaks: redisProtocol,
		comparedWith: []string{"own1", "redis-mem", "redis-sync"}},
	{name: "own3", about: "three dc_server, distcache protocol", program: "dc_server", version: "-version",
		new: newNodes(nodes), fronts: true, group: "three", speaks: nativeProtocol},
	{name: "mc3", about: "the same, memcached text protocol", program: "dc_server", version: "-version",
		new: newNodes(nodes), fronts: true, group: "three", speaks: memcachedText,
		comparedWith: []string{"own3", "redis-sync", "etcd"}},
	{name: "resp3", about: "the same, Redis protocol", program: "dc_server", version: "-version",
		new: newNodes(nodes), fronts: true, group: "three", speaks: redisProtocol,
		comparedWith: []string{"own3", "redis-sync", "etcd"}},
	{name: "resp3-wal", about: "three dc_server -raft-log wal, Redis protocol", program: "dc_server",
		version: "-version", new: newNodes(nodes, "-raft-log", "wal"), fronts: true, speaks: redisProtocol,
		comparedWith: []string{"redis-sync"}},
	{name: "memcached", about: "one memcached", program: "memcached", debian: "memcached", version: "-V",
		new: newStandalone(memcachedText, memcachedFlags), fronts: true},
	{name: "redis-mem", about: "one redis-server without persistence", program: "redis-server",
		debian: "redis-server", version: "--version", new: newStandalone(redisProtocol, redisFlags()), fronts: true},
	{name: "redis-sync", about: "one redis-server with appendfsync always", program: "redis-server",
		debian: "redis-server", version: "--version", fronts: true,
		new: newStandalone(redisProtocol, redisFlags("--appendonly", "yes", "--appendfsync", "always"))},
	{name: "etcd", about: "three etcd, default settings; keys without leases",
		program: "etcd", debian: "etcd-server", version: "--version", new: newEtcd, fronts: true},
	{name: "redis", about: "redis-server with appendfsync always and two asynchronous replicas; " +
		"reads from the master", program: "redis-server", debian: "redis-server", version: "--version", new: newRedis},
}

// competes reports whether the server configuration k takes part in the benchmark. The argument is the value of the
// flag -fronts, which selects one of two sets of configurations. etcd is in both sets.
func (k kind) competes(fronts bool) bool { return k.fronts == fronts || k.name == "etcd" }

// ours reports whether k is a configuration of distcache.
func (k kind) ours() bool { return k.debian == "" }

// A contestant is a set of servers to benchmark, not yet started, with the functions to connect to them.
type contestant struct {
	// servers holds the server processes. Each stores its data in a directory named after the process.
	servers []*procs.Process
	// ready is polled until it returns nil, which means that all servers can be benchmarked. If the field is nil, the
	// benchmark instead waits until every node responds "not found" to a lookup, which requires a leader.
	ready func(ctx context.Context) error
	// connect opens the connections for the given number of workers, in node order.
	connect func(workers int) ([]client, error)
	// addresses lists the servers' addresses by protocol. The key is the dc_server flag that enables the protocol. The
	// map is nil if only the connect function can reach the servers.
	addresses map[string][]string
}

// nodeName returns the name of the node with index i, which is also the name of its data directory.
func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

// A client is a connection to one server, shared by concurrent workers. No call blocks for much longer than
// requestTimeout.
type client interface {
	// add stores a new session. It returns nil only if the server confirmed the write.
	add(ctx context.Context, id, data []byte) error
	// get reads a session's data, or returns errMissing.
	get(ctx context.Context, id []byte) ([]byte, error)
	// Close closes the connection. No calls may be in flight.
	Close() error
}

// connector returns a function that opens the connections for a given number of workers. That function opens one
// connection per worker, but at most perNode connections per node. Beyond that limit, workers share connections.
func connector(perNode int, connect func(node, workers int) (client, error)) func(workers int) ([]client, error) {
	return func(workers int) (list []client, err error) {
		for i := range nodes * min(perNode, (workers+nodes-1)/nodes) {
			c, err := connect(i%nodes, workers)
			if err != nil {
				closeAll(list)
				return nil, err
			}
			list = append(list, c)
		}
		return list, nil
	}
}

func closeAll(list []client) {
	for _, c := range list {
		_ = c.Close()
	}
}

// askAll looks up a nonexistent session on every node, and returns an error unless each responds "not found".
func (c *contestant) askAll(ctx context.Context) error {
	clients, err := c.connect(nodes)
	if err != nil {
		return err
	}
	defer closeAll(clients)
	for i, client := range clients {
		if _, err := client.get(ctx, make([]byte, idLen)); err != errMissing {
			return fmt.Errorf("%s: %w", nodeName(i), err)
		}
	}
	return nil
}

// A worker implements loadtest.Store for one load-generating goroutine. It either sticks to one client or uses all
// clients round-robin.
type worker struct {
	clients []client
	at      int // index of the next client to use, modulo len(clients)
	step    int // 1 to rotate through the clients on each request, or 0 to always use the same client
}

// workersOf returns a function that creates the benchmark's workers and assigns a client connection to each. If there
// are fewer workers than nodes, each worker rotates through all the clients, so that every node gets requests.
func workersOf(clients []client, workers int) func(int) (loadtest.Store, error) {
	step := 0
	if workers < nodes {
		step = 1
	}
	return func(i int) (loadtest.Store, error) { return &worker{clients, i, step}, nil }
}

// next returns the client to use for the next request.
func (c *worker) next() client {
	now := c.clients[c.at%len(c.clients)]
	c.at += c.step
	return now
}

// Add implements loadtest.Store.
func (c *worker) Add(ctx context.Context, id, data []byte, _ time.Duration) error {
	return c.next().add(ctx, id, data)
}

// Get implements loadtest.Store.
func (c *worker) Get(ctx context.Context, id []byte) ([]byte, error) {
	return c.next().get(ctx, id)
}

// Remove implements loadtest.Store. It always fails, because the benchmark does not measure removals.
func (c *worker) Remove(context.Context, []byte) error { return errors.ErrUnsupported }

// Have implements loadtest.Store. It always fails, because the benchmark does not measure existence checks.
func (c *worker) Have(context.Context, []byte) error { return errors.ErrUnsupported }

// These errors indicate an incorrect response from a server.
var (
	errMissing = errors.New("the server cannot find a session that it stored")
	errExists  = errors.New("the server reports that a new session already exists")
)
