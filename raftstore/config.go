package raftstore

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/nodename"
	"github.com/distcache/distcache/raftstore/internal/cluster"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
)

// A Node is a member of a cluster that starts together.
type Node struct {
	Name    string
	Address string // HOST:PORT of its peer port
}

// A ReadMode says what a read waits for.
type ReadMode int

const (
	// ReadLinearizable sees every write that was acknowledged before the read began, on any node.
	ReadLinearizable ReadMode = iota
	// ReadLeader spares the leader the question whether it still leads, for reads of its own clients: one that has been
	// deposed and does not know it yet may answer them from an old state, for as long as its lease lasts. A follower's
	// reads are linearizable. Each node may have another mode.
	ReadLeader
	// ReadLocal answers from whatever this node has, however old.
	ReadLocal
)

// String is the mode as ParseReadMode takes it.
func (m ReadMode) String() string {
	switch m {
	case ReadLeader:
		return "leader"
	case ReadLocal:
		return "local"
	}
	return "linearizable"
}

// ParseReadMode takes linearizable, leader or local.
func ParseReadMode(s string) (ReadMode, error) {
	for _, m := range []ReadMode{ReadLinearizable, ReadLeader, ReadLocal} {
		if s == m.String() {
			return m, nil
		}
	}
	return 0, fmt.Errorf("reads are linearizable, leader or local, not %q", s)
}

// Config is what Open needs. Dir is required, and enough for a single node.
type Config struct {
	Dir string // for the node's files; made with mode 0700 when it is not there
	// Name is the node's, unique in its cluster: letters, digits, '.', '_' and '-', at most 64. Default: the name that
	// the node in Dir has, or the host's.
	Name string

	Peer      string   // HOST:PORT on which other nodes reach this one; empty: no port, a single node
	Advertise string   // the address given to other nodes; default: Cluster's, or Peer
	Cluster   []Node   // all nodes of a cluster that starts together, this one among them; the same on all
	Join      []string // peer addresses of a cluster to join; for a member, where others that have moved may be

	Version string // of the program; other nodes are told
	Page    string // where browsers find what the node says of its cluster; other nodes are told
	// Sessions is the most sessions and records that are kept; 0: no limit. The sessions due to expire soonest go
	// first, and records when no session is left. The leader's setting counts.
	Sessions uint64
	// MaxBytes is the most bytes of ids and data that are kept; as with Sessions. 4 MiB or more; 0: no limit.
	MaxBytes int64
	Reads    ReadMode
	RaftLog  LogKind      // what a directory with another kind has to be converted to
	Logger   *slog.Logger // default: discard
	Network  Network      // default: TCP
	Security Security     // see Certificates; default: none, so that whoever reaches the peer port is believed

	// Seal is the file with the keys under which session data are sealed; see CreateSealKey. Empty: they are not
	// sealed. The file is replaced in each epoch: its directory must be writable.
	Seal string
	// Insecure allows a peer port without Security at an address that other machines can reach.
	Insecure bool
	// OpenJoins lets any node that passes Security join. Otherwise a node joins if its name is a member's or stands in
	// Cluster, or if a member was told to Grant it.
	OpenJoins bool

	// HoldLevel keeps the cluster's level from rising while this node is a member: then all nodes can go back to the
	// version that they ran before. See Process.Level.
	HoldLevel bool

	// Heartbeat is how long a node waits for its leader before it looks for another; 5ms or more, default 500ms. A
	// leader that is lost is replaced within about twice that.
	Heartbeat time.Duration
	// Lease is how long a leader waits for a majority before it steps down; 5ms to Heartbeat, default Heartbeat.
	Lease time.Duration

	// DiskTimeout is the longest a write to the log may take before the node gives up; 10ms or more, default 10s.
	DiskTimeout time.Duration
	// Cleanup is how long a voter may be unreachable before the leader removes it, if the others are enough without
	// it; 5s or more. 0: for ever. The leader's counts.
	Cleanup time.Duration
	// SlowDisk is the time of a write to the log, on average, above which a disk is slow. A leader whose writes take a
	// third of it for some seconds hands over to a node with a quicker disk. Less than DiskTimeout, default 500ms.
	SlowDisk time.Duration
	// DiskReserve is how much room on the disk is kept free. A leader that has less, or whose voters have too little,
	// answers NotOK to what would store something. Default: 256 MiB, or a quarter of the disk, if that is less;
	// negative: none.
	DiskReserve int64
	BatchBytes  int // of operations in a log entry; 1 B to 16 MiB, default 128 KiB
	InFlight    int // log entries under way at once; 1 to 256, default 2
	Waiting     int // bytes of operations that may wait for a log entry; default 256 MiB
	// LogBytes is how much is written to the log from one snapshot to the next; more than InFlight x BatchBytes,
	// default 64 MiB. A snapshot leaves as much of the log, or as much as the state's size.
	LogBytes int64
	// LogAge is the age at which session data in the clear leave the log's files; it may take twice as long. 1s or
	// more, default 1h.
	LogAge time.Duration

	counters    *counters
	minMaxBytes int64            // the least that MaxBytes takes; default: minMaxBytes
	wallClock   func() time.Time // default: time.Now
	timing      timing           // default: defaultTiming()
	hooks       replica.Hooks
}

// timing are the times that are nobody's setting. A simulation has shorter ones, all on the scale of its heartbeats.
type timing struct {
	cluster cluster.Timing
	replica replica.Timing
	seal    time.Duration // see sealing.Options.Tick
}

func defaultTiming() timing {
	return timing{cluster.DefaultTiming(), replica.DefaultTiming(), time.Second}
}

// A ConfigError is a setting that can't work.
type ConfigError struct {
	Setting string // the name of the Config field
	Problem string
}

func (e *ConfigError) Error() string { return e.Setting + ": " + e.Problem }

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Name == "" && c.Dir != "" {
		c.Name = defaultName(c.Dir)
	}
	if c.Network == nil {
		c.Network = peernet.TCP{}
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = 500 * time.Millisecond
	}
	if c.Lease == 0 {
		c.Lease = c.Heartbeat
	}
	if c.DiskTimeout == 0 {
		c.DiskTimeout = 10 * time.Second
	}
	if c.SlowDisk == 0 {
		c.SlowDisk = min(500*time.Millisecond, c.DiskTimeout/2)
	}
	if c.BatchBytes == 0 {
		c.BatchBytes = 128 << 10
	}
	if c.InFlight == 0 {
		c.InFlight = 2
	}
	if c.timing == (timing{}) {
		c.timing = defaultTiming()
	}
	c.counters = newCounters()
	if c.minMaxBytes == 0 {
		c.minMaxBytes = minMaxBytes
	}
	if c.wallClock == nil {
		c.wallClock = time.Now
	}
	c.Cluster = slices.SortedFunc(slices.Values(c.Cluster),
		func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	if c.LogAge == 0 {
		c.LogAge = time.Hour
	}
	if c.LogBytes == 0 {
		c.LogBytes = 64 << 20
	}
	if c.Advertise == "" {
		c.Advertise = c.Peer
		for _, n := range c.Cluster {
			if n.Name == c.Name {
				c.Advertise = n.Address
			}
		}
	}
	return c
}

// defaultName is the name of the node in a directory, or of this host. Open tells why a directory can't be read.
func defaultName(dir string) string {
	if before, err := NodeName(dir); err == nil && before != "" {
		return before
	}
	if host, err := os.Hostname(); err == nil && serverid.ValidName(host) {
		return host
	}
	return "node"
}

// replica are the settings of a node's replicas.
func (c Config) replicaSettings() replica.Settings {
	return replica.Settings{
		Dir:         c.Dir,
		RaftLog:     c.RaftLog,
		Logger:      c.Logger,
		Sessions:    c.Sessions,
		MaxBytes:    c.MaxBytes,
		Heartbeat:   c.Heartbeat,
		Lease:       c.Lease,
		DiskTimeout: c.DiskTimeout,
		SlowDisk:    c.SlowDisk,
		DiskReserve: c.DiskReserve,
		BatchBytes:  c.BatchBytes,
		InFlight:    c.InFlight,
		Waiting:     c.Waiting,
		LogBytes:    c.LogBytes,
		ResetAdvice: c.resetAdvice(),
		Observer:    c.counters,
		WallClock:   c.wallClock,
		Timing:      c.timing.replica,
		Hooks:       c.hooks,
	}
}

// localAddress is what the configuration has for the address of a node without a peer port.
const localAddress = "local"

// address is the node's as its cluster knows it.
func (c Config) address() string {
	if c.Peer == "" {
		return localAddress
	}
	return c.Advertise
}

// Validate is what Open says of settings before it looks at anything else: a *ConfigError, or nil.
func (c Config) Validate() error { return c.withDefaults().validate() }

func (c Config) validate() error {
	bad := func(setting, problem string, args ...any) error {
		return &ConfigError{Setting: setting, Problem: fmt.Sprintf(problem, args...)}
	}
	if c.Dir == "" {
		return bad("Dir", "a data directory is needed")
	}
	if !serverid.ValidName(c.Name) {
		return bad("Name", "a node's name is %s, not %q", nodename.Rule, c.Name)
	}
	if err := c.validateNumbers(bad); err != nil {
		return err
	}
	if c.Peer == "" {
		if len(c.Cluster) > 0 || len(c.Join) > 0 || c.Advertise != "" {
			return bad("Peer", "other nodes need an address, HOST:PORT, to reach this one")
		}
		return nil
	}
	if _, port, err := net.SplitHostPort(c.Peer); err != nil || port == "" {
		return bad("Peer", "HOST:PORT is needed, not %q", c.Peer)
	}
	if err := peernet.CheckAddress(c.Advertise); err != nil {
		return bad("Advertise", "other nodes need an address to reach this one: %v", err)
	}
	if len(c.Cluster) > 0 && len(c.Join) > 0 {
		return bad("Join", "a node starts with a cluster or joins one, not both")
	}
	for _, a := range c.Join {
		if err := peernet.CheckAddress(a); err != nil {
			return bad("Join", "%v", err)
		}
	}
	if own, others := c.splitJoinAddresses(); len(own) > 0 && len(others) == 0 {
		return bad("Join", "%s is this node's own address: it takes that of another node, a member of the cluster; "+
			"the first node of a new cluster starts without it",
			strings.Join(own, ","))
	}
	if err := c.validateCluster(bad); err != nil {
		return err
	}
	if c.Security == nil && !c.Insecure && !isLoopback(c.Advertise) {
		return bad("Security", "%s can be reached from other machines, and without certificates anybody who reaches "+
			"it can read and change every session", c.Advertise)
	}
	return nil
}

// The bounds of settings. Raft takes no shorter times; a batch must fit into a file of the log.
const (
	minTimeout     = 5 * time.Millisecond
	minDiskTimeout = 10 * time.Millisecond
	minLogAge      = time.Second
	maxBatchBytes  = 16 << 20
	minCleanup     = 5 * time.Second // a node that is started again is away for some seconds
	minMaxBytes    = 4 << 20         // some records of the largest size
	maxInFlight    = peernet.MaxEntries / 2
)

func (c Config) validateNumbers(bad func(string, string, ...any) error) error {
	switch {
	case c.Heartbeat < minTimeout:
		return bad("Heartbeat", "it takes a time of %v or more, not %v", minTimeout, c.Heartbeat)
	case c.Lease < minTimeout || c.Lease > c.Heartbeat:
		return bad("Lease", "it takes a time of %v to that of Heartbeat, %v, not %v", minTimeout, c.Heartbeat, c.Lease)
	case c.DiskTimeout < minDiskTimeout:
		return bad("DiskTimeout", "it takes a time of %v or more, not %v", minDiskTimeout, c.DiskTimeout)
	case c.MaxBytes != 0 && c.MaxBytes < c.minMaxBytes:
		return bad("MaxBytes", "it takes %d bytes or more, not %d", c.minMaxBytes, c.MaxBytes)
	case c.Cleanup != 0 && c.Cleanup < minCleanup:
		return bad("Cleanup", "it takes a time of %v or more, not %v", minCleanup, c.Cleanup)
	case c.SlowDisk < time.Millisecond || c.SlowDisk >= c.DiskTimeout:
		return bad("SlowDisk", "it takes a time from 1ms to less than %v, not %v", c.DiskTimeout, c.SlowDisk)
	case c.BatchBytes < 1 || c.BatchBytes > maxBatchBytes:
		return bad("BatchBytes", "it takes 1 to %d bytes, not %d", maxBatchBytes, c.BatchBytes)
	case c.InFlight < 1 || c.InFlight > maxInFlight:
		return bad("InFlight", "it takes 1 to %d log entries, not %d", maxInFlight, c.InFlight)
	// a snapshot would come over entries that are still under way
	case c.LogBytes <= int64(c.InFlight)*int64(c.BatchBytes):
		return bad("LogBytes", "it takes more than InFlight x BatchBytes, %d x %d bytes, not %d", c.InFlight,
			c.BatchBytes, c.LogBytes)
	case c.LogAge < minLogAge:
		return bad("LogAge", "it takes a time of %v or more, not %v", minLogAge, c.LogAge)
	case c.RaftLog != LogBolt && c.RaftLog != LogWAL:
		return bad("RaftLog", "it takes LogBolt or LogWAL, not %d", c.RaftLog)
	case c.Reads < ReadLinearizable || c.Reads > ReadLocal:
		return bad("Reads", "it takes ReadLinearizable, ReadLeader or ReadLocal, not %d", c.Reads)
	}
	return nil
}

// joins are the addresses of Join: this node's own, which is left out as all nodes may be given the same list, and
// others.
func (c Config) splitJoinAddresses() (own, others []string) {
	for _, a := range c.Join {
		if sameAddress(a, c.Advertise) || sameAddress(a, c.Peer) {
			own = append(own, a)
		} else {
			others = append(others, a)
		}
	}
	return own, others
}

// sameAddress tells whether two HOST:PORT are the same in all but their spelling.
func sameAddress(a, b string) bool {
	host, port, err := net.SplitHostPort(a)
	other, otherPort, err2 := net.SplitHostPort(b)
	return err == nil && err2 == nil && port == otherPort && wire.SameHost(host, other)
}

func (c Config) validateCluster(bad func(string, string, ...any) error) error {
	names, addresses := map[string]bool{}, map[string]bool{}
	var list []string
	for _, n := range c.Cluster {
		if !serverid.ValidName(n.Name) {
			return bad("Cluster", "a node's name is %s, not %q", nodename.Rule, n.Name)
		}
		if err := peernet.CheckAddress(n.Address); err != nil {
			return bad("Cluster", "node %s: %v", n.Name, err)
		}
		if names[n.Name] {
			return bad("Cluster", "two nodes are called %s", n.Name)
		}
		if addresses[n.Address] {
			return bad("Cluster", "two nodes have the address %s", n.Address)
		}
		names[n.Name], addresses[n.Address] = true, true
		list = append(list, n.Name)
	}
	if len(c.Cluster) > 0 && !names[c.Name] {
		return bad("Cluster", "this node, %s, is not among %s", c.Name, strings.Join(list, ", "))
	}
	return nil
}

// loopback tells whether an address is one of this machine alone.
func isLoopback(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	ip := net.ParseIP(host)
	return err == nil && (strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback())
}
