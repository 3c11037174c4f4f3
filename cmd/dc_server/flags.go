package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/app/daemon"
	"github.com/distcache/distcache/internal/app/frontend"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

const program = "dc_server"

const intro = `usage: dc_server -listen ADDR [flags]

Keeps TLS sessions for distcache clients, and what other programs keep in memcached or Redis:
on disk, and replicated when there are several nodes.

  one node       dc_server -listen IP:9001
  three nodes    dc_server -listen TLS:9001 -certs DIR -node n1 \
                     -cluster n1=h1:7001,n2=h2:7001,n3=h3:7001
                 and the same with -node n2 and -node n3 on the others;
                 "dc_admin help certs" explains DIR
  one more       dc_server -listen TLS:9001 -certs DIR -node n4 \
                     -peer h4:7001 -join h1:7001
  in memory      dc_server -listen IP:9001 -memory

ADDR is IP:PORT for all interfaces, IP:HOST:PORT, TLS:PORT or TLS:HOST:PORT with -certs, UNIX:PATH or FD:N.`

// options holds dc_server's settings, read from flags, the environment and the configuration file.
type options struct {
	listen     []wire.Address
	front      *frontend.Options
	timeout    time.Duration
	minTimeout time.Duration
	progress   uint64

	// Config holds the settings of the replicated store. storeConfig returns a copy with the derived fields filled in.
	raftstore.Config
	memory    bool  // memory is set by -memory, which selects the in-memory store instead of the replicated one.
	dataGiven bool  // dataGiven is true if -data was set explicitly.
	reserve   int64 // reserve is the value of -disk-reserve in bytes, or -1 if the flag was not set.
	coreDumps bool
	denied    []string // denied lists the node names given with -peer-deny.

	admin  []wire.Address
	tls    *config.TLS
	daemon *daemon.Options
}

// defaults returns the default settings. The node name defaults to the host name, so a new node needs -node if the host
// name is not a valid node name.
func defaults() *options {
	host, _ := os.Hostname()
	return &options{timeout: 2 * time.Second, reserve: -1, Config: raftstore.Config{
		Dir: config.DataDir(), Name: host, Version: config.Release(), Sessions: 1_000_000, LogAge: time.Hour,
		SlowDisk: 500 * time.Millisecond, Heartbeat: 500 * time.Millisecond,
	}}
}

func (o *options) flags() *config.Set {
	set := config.New(program, intro)
	set.Group("Clients")
	set.Addresses(&o.listen, "listen", "where clients connect; may be repeated; "+
		"needed unless another protocol is served")
	set.Duration(&o.timeout, "timeout", "the longest that any request may take; then the answer is DISCONNECTED; "+
		"in a pipeline, commands for one key follow each other, and each may take so long")
	set.Millis(&o.minTimeout, 0, wire.MaxTimeout, "mintimeout",
		"raise shorter timeouts of added sessions to this; needed for Apache httpd's mod_socache_dc, "+
			"which asks for less than a second whatever its configuration says")
	set.Uint64(&o.progress, math.MaxInt, "progress", "print a line with the counts of operations and sessions "+
		"after every N operations, and at least once a second while there are operations; 0 is never")

	o.front = frontend.Flags(set)
	set.Group("Sessions")
	set.Uint64(&o.Sessions, math.MaxInt, "sessions",
		"the most sessions and records kept; past it, the sessions that expire soonest are evicted, and records when "+
			"no session is left; 0 is no limit")
	set.Func("max-bytes", "SIZE", bytesize.Syntax, "",
		"the most bytes of ids and data kept, 4MiB or more; past it, sessions and records are evicted as with "+
			"-sessions; by default no limit",
		config.Parsed(&o.MaxBytes, bytesize.Parse))
	set.String(&o.Dir, "data", "DIR", "the path of a directory", "the data directory, where sessions are kept on disk")
	set.Func("disk-reserve", "SIZE", bytesize.Syntax, "",
		"how much of the disk is kept free: with less, new sessions and records are refused, and reads and removals "+
			"go on; by default 256MiB, or a quarter of the disk, if that is less; 0 is none",
		config.Parsed(&o.reserve, bytesize.Parse))
	set.Duration(&o.SlowDisk, "slow-disk",
		"the time of a write to the log, on average, above which the disk is slow: a leader whose disk "+
			"is slow for some seconds hands over to a node with a quicker one")
	set.Bool(&o.memory, "memory", "keep sessions in memory only, unreplicated, as the original dc_server does")
	set.Func("reads", "linearizable|leader|local", "linearizable, leader or local", o.Reads.String(),
		"linearizable: a read sees every write acknowledged before it, on any node; "+
			"leader: faster, but a leader that was just deposed may answer from old state for a moment; "+
			"local: this node answers from what it has",
		config.Parsed(&o.Reads, raftstore.ParseReadMode))
	set.Func("raft-log", "bolt|wal", "bolt or wal", o.RaftLog.String(),
		"how the Raft log is kept; bolt: one bbolt file; wal: files that are only appended to, "+
			"which need one sync of the disk per write instead of two; \"dc_admin convert-log\" converts a log",
		config.Parsed(&o.RaftLog, raftstore.ParseLogKind))

	set.Duration(&o.LogAge, "raft-log-age", "the age at which session data in the clear leave the Raft log of a quiet "+
		"node; it may take twice as long")
	set.String(&o.Seal, "seal", "FILE", "the path of a file",
		"the key under which session data are sealed, made by \"dc_admin seal-key\" and the same on all nodes; "+
			"it is replaced in each epoch, so its directory must be writable, and best be in memory; "+
			"without it, session data are on disk as they are")

	set.Bool(&o.coreDumps, "core-dumps", "with -seal, let a crash leave a core dump, which has keys in it")

	set.Group("Cluster")
	set.String(&o.Name, "node", "NAME", "a name", "this node's name, unique in its cluster; "+
		"without it, a data directory that is in use keeps the name that it has")
	set.MarkHostDependent("node")
	set.HostPort(&o.Peer, true, "peer", "where other nodes reach this one; without it, none can join")
	set.HostPort(&o.Advertise, false, "advertise", "the address that other nodes are told, if it is not -peer")
	set.List("cluster", "NAME=HOST:PORT,…", "NAME=HOST:PORT of every node, with commas between them",
		"all nodes of a cluster that starts together, this one too, with the same list on each; it also sets -peer",
		o.addNode)
	set.HostPorts(&o.Join, "join", "peers of a cluster to join; for a member, where others that have moved may be")

	set.Bool(&o.OpenJoins, "open-joins", "let any node with a certificate of this cluster join; without it, a node "+
		"joins if its name is a member's, or stands in the leader's -cluster, or was granted with \"dc_admin grant\"")
	set.Duration(&o.Cleanup, "cleanup",
		"how long a voter may be unreachable before it is removed from the cluster, if the others "+
			"are enough without it; 5s or more, and best hours; by default, no voter is removed")
	set.Bool(&o.HoldLevel, "hold-level", "keep the cluster in the formats of the earlier version while this node is a "+
		"member, so that nodes can go back to it")
	set.Duration(&o.Heartbeat, "heartbeat",
		"how long a node waits for a word from its leader before it looks for another one; more for "+
			"slow networks; give all nodes the same value")
	set.Bool(&o.Insecure, "insecure-peer", "let nodes talk to each other without certificates over a network: "+
		"whoever reaches the peer port can read and change every session")
	set.List("peer-deny", "NAME,…", "names of nodes, with commas between them",
		"nodes with which this one does not talk, though they have certificates of the cluster: a member that "+
			"can't be trusted any more; give it to all others",
		func(word string) error { o.denied = append(o.denied, word); return nil })

	o.tls = set.TLS(true)
	set.Group("Operation")
	set.Addresses(&o.admin, "admin", "where dc_admin connects, and where /metrics, /healthz and /readyz are; "+
		"over IP nothing can be changed, over TLS with a certificate of the role admin; may be repeated; "+
		"without -memory, UNIX:DIR/admin.sock in the -data directory is added unless a socket is given")
	set.File()
	o.daemon = daemon.Flags(set)
	return set
}

func (o *options) addNode(word string) error {
	name, address, ok := strings.Cut(word, "=")
	if !ok || name == "" {
		return fmt.Errorf("%q is not NAME=HOST:PORT", word)
	}
	address, err := config.ParseHostPort(address, false)
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	o.Cluster = append(o.Cluster, raftstore.Node{Name: name, Address: address})
	return nil
}

// parse reads the settings from args, the environment and the configuration file, and checks that they are consistent.
func parse(args []string, stdout io.Writer) (*options, error) {
	opts := defaults()
	set := opts.flags()
	read, err := opts.read(set, args, stdout)
	return read, opts.daemon.Checked(err)
}

func (o *options) read(set *config.Set, args []string, stdout io.Writer) (*options, error) {
	if err := set.ParseFlags(args, stdout); err != nil {
		return nil, err
	}
	if len(o.listen) == 0 && !o.front.Given() {
		return nil, config.Usagef("-listen is needed: where clients connect, such as -listen IP:127.0.0.1:9001 or " +
			"-listen UNIX:/run/distcache.sock; or -memcached, -redis or -sessiond")
	}
	if err := o.requireCerts(); err != nil {
		return nil, err
	}
	if o.memory {
		if err := checkMemoryFlags(set); err != nil {
			return nil, err
		}
		return o, o.checkAddressOverlap()
	}
	o.dataGiven = set.Given("data")
	if err := o.resolveName(set); err != nil {
		return nil, err
	}
	if err := o.resolvePeerAddress(); err != nil {
		return nil, err
	}
	if err := o.checkPeerDeny(); err != nil {
		return nil, err
	}
	if err := o.addAdminSocket(); err != nil {
		return nil, err
	}
	if err := o.checkAddressOverlap(); err != nil {
		return nil, err
	}
	return o, o.explain(o.storeConfig().Validate())
}

// requireCerts returns an error if a TLS address is configured but no certificates are.
func (o *options) requireCerts() error {
	return cmp.Or(o.tls.RequireCerts("-listen", o.listen), o.tls.RequireCerts("-admin", o.admin), o.front.Check(o.tls))
}

// checkPeerDeny returns an error if -peer-deny names this node, or is used without certificates and so cannot be
// enforced.
func (o *options) checkPeerDeny() error {
	switch {
	case len(o.denied) > 0 && !o.tls.Given():
		return config.Usagef("-peer-deny needs -certs: without certificates a node can say any name")
	case slices.Contains(o.denied, o.Name):
		return config.Usagef("-peer-deny names this node, %s: give it to the others", o.Name)
	}
	return nil
}

// addAdminSocket adds admin.sock in the data directory to the admin addresses, unless -admin already names a non-TCP
// socket. A node needs such a socket because the admin API is read-only over plain TCP.
func (o *options) addAdminSocket() error {
	for _, a := range o.admin {
		if a.Network() != "tcp" {
			return nil
		}
	}
	at, err := wire.ParseAddress(config.AdminAddress(o.Dir))
	switch {
	case err == nil:
		o.admin = append(o.admin, at)
	case len(o.admin) == 0:
		return config.Usagef("-admin is needed, since the admin socket cannot be in that data directory: %w", err)
	}
	return nil
}

// checkAddressOverlap returns an error if two of the configured listen addresses conflict, so that only one of them
// could be bound.
func (o *options) checkAddressOverlap() error {
	var peer []config.ListenAddr
	if o.Peer != "" {
		at, err := wire.ParseAddress("IP:" + o.Peer)
		if err != nil {
			return config.Usagef("-peer: %w", err)
		}
		peer = []config.ListenAddr{{Flag: "-peer", Text: o.Peer, At: at}}
	}
	return config.CheckNoOverlap(config.ListenAddrs("-listen", o.listen), o.front.ListenAddrs(), config.ListenAddrs("-admin", o.admin), peer)
}

// storeConfig returns the complete configuration of the replicated store, including the fields derived from other
// flags.
func (o *options) storeConfig() raftstore.Config {
	cfg := o.Config
	if o.tls.Given() {
		cfg.Security = tlsconf.Nodes{Source: o.tls.Source(), Denied: o.denied}
	}
	cfg.DiskReserve, cfg.Page = o.diskReserve(), statusPageURL(o.admin, o.Advertise)
	return cfg
}

// diskReserve converts -disk-reserve to the convention of raftstore.Config, where 0 selects the default and a negative
// value disables the reserve.
func (o *options) diskReserve() int64 {
	switch o.reserve {
	case -1:
		return 0
	case 0:
		return -1
	}
	return o.reserve
}

// checkMemoryFlags returns an error if -memory is combined with a flag that applies only to a disk or a cluster.
func checkMemoryFlags(set *config.Set) error {
	for _, name := range []string{"data", "raft-log", "raft-log-age", "peer", "advertise", "cluster", "join",
		"insecure-peer", "peer-deny", "open-joins", "seal", "core-dumps", "disk-reserve", "slow-disk", "cleanup",
		"max-bytes", "hold-level", "heartbeat"} {
		if set.Given(name) {
			return config.Usagef("-memory and -%s don't go together: with -memory nothing is kept on disk or on other "+
				"nodes",
				name)
		}
	}
	return nil
}

// resolveName sets the node's name: the value of -node, else the name stored in the data directory, else the host name.
// The host name comes last because a container gets a new host name at each start.
func (o *options) resolveName(set *config.Set) error {
	if set.Given("node") {
		return nil
	}
	before, err := raftstore.NodeName(o.Dir)
	if err != nil {
		return withDataDirHint(err)
	}
	if before != "" {
		o.Name = before
	}
	if o.Name == "" {
		return config.Usagef("-node is needed, as this host has no name")
	}
	return nil
}

// resolvePeerAddress validates -peer, -advertise, -cluster and -join, and fills in the peer and advertised addresses
// where they can be derived.
func (o *options) resolvePeerAddress() error {
	switch {
	case len(o.Cluster) > 0 && len(o.Join) > 0:
		return config.Usagef("-cluster and -join don't go together: a node starts with its cluster, or joins an " +
			"existing one")
	case len(o.Cluster) > 0:
		return o.resolvePeerFromCluster()
	case o.Peer == "" && len(o.Join) > 0:
		return config.Usagef("-join needs -peer: the address, HOST:PORT, where the cluster reaches this node")
	case o.Peer == "" && o.Advertise != "":
		return config.Usagef("-advertise needs -peer: the address that this node listens on for the others")
	case o.Peer == "":
		return nil
	}
	if o.Advertise == "" {
		if !namesHost(o.Peer) {
			return config.Usagef("-peer %s names no host that others could connect to: give one with -advertise "+
				"HOST:PORT",
				o.Peer)
		}
		o.Advertise = o.Peer
	}
	if !namesHost(o.Advertise) {
		return config.Usagef("-advertise %s names no host that others could connect to", o.Advertise)
	}
	return nil
}

func (o *options) resolvePeerFromCluster() error {
	var names []string
	own := ""
	for _, n := range o.Cluster {
		names = append(names, n.Name)
		if n.Name == o.Name {
			own = n.Address
		}
	}
	if own == "" {
		return config.Usagef("-cluster lists %s, but not this node, which is called %s: give -node one of those names",
			strings.Join(names, ", "), o.Name)
	}
	if o.Peer == "" {
		o.Peer = own
	}
	if o.Advertise == "" {
		o.Advertise = own
	}
	if !namesHost(o.Advertise) {
		return config.Usagef("-advertise %s names no host that others could connect to", o.Advertise)
	}
	return nil
}

// namesHost reports whether hostPort has a host that another machine could connect to. An empty host and wildcards such
// as 0.0.0.0 are valid only for listening.
func namesHost(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	ip, notIP := netip.ParseAddr(host)
	return err == nil && host != "" && (notIP != nil || !ip.IsUnspecified())
}

// flagByConfigField maps the field names that appear in a raftstore.ConfigError to the corresponding flags.
var flagByConfigField = map[string]string{
	"Dir": "-data", "Name": "-node", "Peer": "-peer", "Advertise": "-advertise", "Cluster": "-cluster", "Join": "-join",
	"Seal": "-seal", "Sessions": "-sessions", "Reads": "-reads", "RaftLog": "-raft-log",
	"MaxBytes": "-max-bytes", "SlowDisk": "-slow-disk", "Heartbeat": "-heartbeat", "Cleanup": "-cleanup",
	"LogAge": "-raft-log-age",
}

// explain rewrites a raftstore error so that it refers to command-line flags, and adds a hint where it can. It returns
// unrecognized errors unchanged.
func (o *options) explain(err error) error {
	var bad *raftstore.ConfigError
	if errors.As(err, &bad) {
		if bad.Setting == "Security" {
			return config.Hint(config.Usagef("-peer: %s", bad.Problem),
				"-certs DIR gives the node a certificate: see \"dc_admin help certs\". -insecure-peer goes without.")
		}
		if name := flagByConfigField[bad.Setting]; name != "" {
			return config.Usagef("%s: %s", name, bad.Problem)
		}
		return config.Usagef("%w", err)
	}
	if before, bad := raftstore.NodeName(o.Dir); errors.Is(err, raftstore.ErrForeign) && bad == nil && before != "" &&
		before != o.Name {
		return config.Hint(err, "A node keeps its name. To go on with its sessions, also in a cluster of several, "+
			"give it -node %s, and call it so in -cluster on all nodes and in its certificate. For a new, empty node "+
			"%s, give another -data.", before, o.Name)
	}
	var kind *raftstore.LogKindError
	if errors.As(err, &kind) {
		return fmt.Errorf("%w: start with -raft-log %s, or convert the log with dc_admin convert-log -data %s -to %s",
			err, kind.Kind, kind.Dir, o.RaftLog)
	}
	return err
}
