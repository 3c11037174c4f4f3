// Package cluster is a replica's place in its cluster: who founds it, joins, votes, leads, moves, leaves and is
// removed.
//
// A [Member] does by itself what follows from that place. It asks the leader for changes, and carries them out when it
// leads (admission).
package cluster

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/cluster/sealer"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Options are what a Member needs. Of those settings that have the same names, raftstore.Config says more.
type Options struct {
	*replica.Replica
	Dir     *datadir.Dir
	Peers   *peerrpc.Peers
	Others  *probe.Prober
	Keys    *sealer.Sealer
	Logger  *slog.Logger
	PeerLog *ratelog.Logger // of what the peer port hears
	Tasks   *sync.WaitGroup // has what may end the replica, which would wait for itself

	Name      string
	Address   string // of this node, as its cluster knows it
	Listen    string // the address of its peer port
	Cluster   []Listed
	Join      []string
	Cleanup   time.Duration
	SlowDisk  time.Duration
	Heartbeat time.Duration
	HoldLevel bool
	Grants    bool // a node that is neither a member nor in Cluster has to be granted
	Timing    Timing

	Fail      func(error)         // the node can't go on
	OnRemoved func(reason string) // the cluster has removed this node
	OnCopy    func(reason string) // this node runs on a copy of a member's directory
	// JoinIfEmpty makes this node, which stands alone, join through the addresses unless it has data.
	JoinIfEmpty func(addresses []string) error
	// LeaveAndJoin makes this node leave its cluster, unless that has data, and join through the addresses.
	LeaveAndJoin func(addresses []string) error
	// Withdraw makes this node another server, if harmless still says so when Raft takes nothing any more. It is false
	// when the node is busy with something else.
	Withdraw         func(harmless func() bool) bool
	Joining          func() bool                // the replica is about to be given up, to join another cluster
	Status           func(member bool) any      // raftstore.Status for another node
	QuorumLossReason func(probe.Results) string // why there can be no leader any more; empty if there can
}

// A Listed is a node of a cluster that starts together.
type Listed struct{ Name, Address string }

// A Member is a replica's place in its cluster. Make it with [New]. Any goroutine may use it.
type Member struct {
	*Options
	admission    *admission
	levels       *levelRaiser
	copies       *copyGuard
	split        *splitWatch
	reason       reason
	foundCluster atomic.Bool // this node has found a cluster to join, and takes no part in founding one
}

// New makes a Member of a replica, which does nothing by itself until Start.
func New(o Options) *Member {
	a := &admission{Options: &o, copies: newCopyGuard(&o)}
	m := &Member{Options: &o, admission: a, levels: &levelRaiser{admission: a}, copies: a.copies}
	m.split = &splitWatch{Member: m}
	return m
}

// Start has the member do what it does by itself, until the replica stops. another tells that the node has to become
// another server first: it was started differently before, and may be one of its cluster's voters then.
func (m *Member) Start(watchers ...probe.Watcher) (another bool, err error) {
	m.Go((&loop{Member: m, autopilot: autopilot{admission: m.admission}}).run)
	m.Go(func() {
		m.Others.Watch(m.Replica, m.Timing.Tick, append(watchers,
			&promotion{admission: m.admission}, m.levels, &quorumLossDetector{Member: m, lastLeader: time.Now()}, copyWatch{m}, m.split))
	})
	id := m.Dir.Identity()
	switch servers := m.Raft.Members(); {
	case m.Raft.SoleVoter():
		m.Raft.StartElection(m.Context) // there is no leader to wait for
		return false, nil
	case m.hasOnlyBootstrapEntry():
		m.Tasks.Go(bootstrapper{m}.watch)
		return false, nil
	case len(servers) > 0:
		return false, nil
	}
	join := id.Join
	if len(join) == 0 {
		join = m.Join
	}
	if id.Phase == datadir.PhaseAdmitted { // the members may have moved since
		join = slices.Concat(join, m.Join, m.listedAddresses())
	}
	switch {
	case id.Founder != "" && len(m.Cluster) == 0:
		return true, nil
	case len(join) > 0:
		m.Tasks.Go(func() { m.join(join) })
	case len(m.Cluster) > 0:
		m.Tasks.Go(bootstrapper{m}.run)
	default:
		if err := m.bootstrap([]raftnode.Member{{ID: m.ID, Address: m.Address}}); err != nil {
			return false, err
		}
		m.Raft.StartElection(m.Context)
	}
	return false, nil
}

// recordMembership notes in node.json that this node is in a cluster.
func (m *Member) recordMembership() {
	if p := m.Dir.Identity().Phase; p != datadir.PhaseNew && p != datadir.PhaseAdmitted {
		return
	}
	err := m.Dir.ChangeOf(m.ID, func(id *datadir.Identity) { id.Phase, id.Join = datadir.PhaseMember, nil })
	if err != nil {
		m.Fail(err)
		return
	}
	m.setJoinReason("", "")
	what := "member of a cluster"
	if !m.Raft.Voter(m.ID) {
		what = "taken into a cluster; this node votes when it has caught up"
	}
	m.Logger.Info(what, "node", m.Name, "id", m.ID, "members", m.Names())
}

// Names are the members', for people.
func (o *Options) Names() string {
	var names []string
	for _, m := range o.Raft.Members() {
		names = append(names, m.ID.Name())
	}
	return strings.Join(names, ", ")
}

// hasLeader tells whether this node leads or follows a leader, be it one that its log does not have yet.
func (o *Options) hasLeader() bool { return o.Raft.LeaderID() != "" }

// leader returns the leader that this node follows, or this node if it leads.
func (o *Options) leader() (peernet.Peer, bool) {
	leader, ok := o.Raft.Leader()
	if !ok && o.Leads() {
		return peernet.Peer{ID: o.ID, Address: o.Address}, true
	}
	return leader, ok
}

// listed are the addresses of the nodes that start together.
func (o *Options) listedAddresses() (list []string) {
	for _, l := range o.Cluster {
		list = append(list, l.Address)
	}
	return list
}

// lists tells whether a node of a name is one of those that start together.
func (o *Options) isListed(name string) bool {
	return slices.ContainsFunc(o.Cluster, func(l Listed) bool { return l.Name == name })
}
