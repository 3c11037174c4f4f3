package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/raftstore"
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
	source  string // the package that provides the binary; "" for dc_server
	version string // the flag that prints the program's version
	new     constructor
	// comparedWith names the other server configurations that the report compares with this configuration.
	comparedWith []string
	suites       suite // the suites that include this configuration by default
	// Configurations with the same nonempty group share one set of server processes.
	group  string
	speaks protocol // the protocol of the plain client; the zero value if workers use a client library
	// connect, if not nil, replaces the contestant's own connect function. It receives the servers' addresses.
	connect func(servers []string) func(workers int) ([]client, error)
	proxied bool // whether workers reach the servers through dc_client
	// role, if set, makes workers connect only to the leader, or only to the followers.
	role raftstore.Role
}

// A constructor configures servers on the network n, which run program and keep their files under dir.
type constructor func(n *delaynet.Network, program, dir string) (contestant, error)

// A suite is a set of server configurations that are benchmarked together. Suites can be combined as bit flags.
type suite int

const (
	clusterSuite suite = 1 << iota // the default suite
	frontSuite                     // the suite of the flag -fronts
	webSuite                       // the suite of the flag -web
	steadySuite                    // the suite of the flag -steady
)

// These say how to get the other servers. Each completes a sentence that starts with "install".
const (
	redisPackage     = "the Debian package redis-server"
	memcachedPackage = "the Debian package memcached"
	etcdPackage      = "a release of etcd, or the Debian package etcd-server"
	valkeyPackage    = "the conda-forge or Debian package valkey-server"
)

// kinds lists all server configurations, in the order of the report.
var kinds = []kind{
	{name: "bolt", about: "three dc_server, default settings, shared connections", program: "dc_server",
		version: "-version", new: newDistcache("bolt"), suites: clusterSuite, comparedWith: []string{"etcd", "redis"}},
	{name: "wal", about: "three dc_server -raft-log wal, shared connections", program: "dc_server",
		version: "-version", new: newDistcache("wal"), suites: clusterSuite, comparedWith: []string{"etcd", "redis"}},
	{name: "own1", about: "one dc_server, distcache protocol", program: "dc_server", version: "-version",
		new: newNodes(1), suites: frontSuite, group: "one", speaks: nativeProtocol},
	{name: "mc1", about: "one dc_server, memcached text protocol", program: "dc_server", version: "-version",
		new: newNodes(1), suites: frontSuite, group: "one", speaks: memcachedText,
		comparedWith: []string{"own1", "memcached"}},
	{name: "resp1", about: "one dc_server, Redis protocol", program: "dc_server", version: "-version",
		new: newNodes(1), suites: frontSuite, group: "one", speaks: redisProtocol,
		comparedWith: []string{"own1", "redis-mem", "redis-sync"}},
	{name: "own3", about: "three dc_server, distcache protocol, a connection per worker", program: "dc_server",
		version: "-version", new: newNodes(nodes), suites: clusterSuite | frontSuite, group: "three",
		speaks: nativeProtocol, comparedWith: []string{"etcd", "etcd-each"}},
	{name: "mc3", about: "three dc_server, memcached text protocol", program: "dc_server", version: "-version",
		new: newNodes(nodes), suites: frontSuite, group: "three", speaks: memcachedText,
		comparedWith: []string{"own3", "redis-sync", "etcd"}},
	{name: "resp3", about: "three dc_server, Redis protocol", program: "dc_server", version: "-version",
		new: newNodes(nodes), suites: frontSuite | webSuite | steadySuite, group: "three", speaks: redisProtocol,
		comparedWith: []string{"own3", "redis-mem", "redis-sync", "valkey", "etcd"}},
	{name: "leader3", about: "three dc_server, Redis protocol, all workers at the leader", program: "dc_server",
		version: "-version", new: newNodes(nodes), group: "three", speaks: redisProtocol, role: raftstore.RoleLeader,
		suites: webSuite, comparedWith: []string{"redis-mem", "valkey"}},
	{name: "followers3", about: "three dc_server, Redis protocol, all workers at the followers", program: "dc_server",
		version: "-version", new: newNodes(nodes), group: "three", speaks: redisProtocol, role: raftstore.RoleFollower,
		comparedWith: []string{"redis-mem", "valkey"}},
	{name: "proxy3", about: "three dc_server behind one dc_client, Redis protocol", program: "dc_server",
		version: "-version", new: newNodes(nodes), suites: webSuite, group: "three", speaks: redisProtocol,
		proxied: true, comparedWith: []string{"redis-mem", "valkey"}},
	{name: "resp3-wal", about: "three dc_server -raft-log wal, Redis protocol", program: "dc_server",
		version: "-version", new: newNodes(nodes, "-raft-log", "wal"), suites: frontSuite, speaks: redisProtocol,
		comparedWith: []string{"redis-sync", "valkey"}},
	{name: "memcached", about: "one memcached", program: "memcached", source: memcachedPackage,
		version: "-V", new: newStandalone(memcachedText, memcachedFlags), suites: frontSuite, speaks: memcachedText},
	{name: "redis-mem", about: "one redis-server without persistence", program: "redis-server", source: redisPackage,
		version: "--version", new: newStandalone(redisProtocol, redisFlags()), suites: frontSuite,
		speaks: redisProtocol},
	{name: "redis-sync", about: "one redis-server with appendfsync always", program: "redis-server",
		source: redisPackage, version: "--version", suites: frontSuite, speaks: redisProtocol,
		new: newStandalone(redisProtocol, redisFlags("--appendonly", "yes", "--appendfsync", "always"))},
	{name: "valkey", about: "valkey-server with appendfsync always and two replicas; WAITAOF 1 1 after each write",
		program: "valkey-server", source: valkeyPackage, version: "--version", new: newValkey, suites: webSuite,
		speaks: durableRedis},
	{name: "etcd", about: "three etcd, default settings, shared connections; keys without leases", program: "etcd",
		source: etcdPackage, version: "--version", new: newEtcd, suites: clusterSuite | frontSuite, group: "etcd"},
	{name: "etcd-each", about: "three etcd, a connection per worker", program: "etcd", source: etcdPackage,
		version: "--version", new: newEtcd, suites: clusterSuite, group: "etcd", connect: etcdConnector(maxWorkers)},
	{name: "redis", about: "redis-server with appendfsync always and two asynchronous replicas; " +
		"reads from the master", program: "redis-server", source: redisPackage, version: "--version", new: newRedis,
		suites: clusterSuite},
}

// ours reports whether k is a configuration of distcache.
func (k kind) ours() bool { return k.source == "" }

// runs reports whether the protocol and the client of k support workload w.
func (k kind) runs(w workload) bool {
	switch w.op {
	case opAdd, opGet:
		return true
	case opSet:
		return k.speaks.flag != ""
	}
	return k.speaks.flag == redisProtocol.flag
}

// A contestant is a set of servers to benchmark, not yet started, with the functions to connect to them.
type contestant struct {
	// servers holds the server processes. Each stores its data in a directory named after the process.
	servers []*procs.Process
	// cluster holds the same processes if they are dc_server nodes, and is otherwise nil.
	cluster daemons.Cluster
	// ready is polled until it returns nil, which means that all servers can be benchmarked. If the field is nil, the
	// benchmark instead waits until every node responds "not found" to a lookup, which requires a leader.
	ready func(ctx context.Context) error
	// connect opens the connections for the given number of workers, in node order.
	connect func(workers int) ([]client, error)
	// preload, if not nil, replaces connect for preloading sessions.
	preload func(workers int) ([]client, error)
	// leader, if not nil, returns the index of the leader among servers that are not dc_server nodes.
	leader func(ctx context.Context) (int, error)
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

// These errors indicate an incorrect response from a server.
var (
	errMissing   = errors.New("the server cannot find a session that it stored")
	errWrongData = errors.New("the server returns different data than it stored")
	errExists    = errors.New("the server reports that a new session already exists")
)
