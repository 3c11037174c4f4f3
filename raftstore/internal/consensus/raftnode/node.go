package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// Raft settings that users can't change. In a burst of one entry more than peernet.MaxEntries, the last entry would
// wait for commitTimeout; the store has so many entries under way only where Config.InFlight is above a hundred. An
// idle leader also sends its commit index once in each commitTimeout: three idle nodes use a seventh of a core with
// 5ms, a sixteenth with 25ms.
const (
	commitTimeout    = 25 * time.Millisecond
	transportPool    = 3
	transportTimeout = 10 * time.Second
	stopTimeout      = 10 * time.Second
)

// ErrStopped is returned by calls that are waiting when the node is stopped.
var ErrStopped = errors.New("raft was stopped")

// Options are what a Node needs. All but Layer, the functions and Timing are required.
type Options struct {
	ID        serverid.ID
	Log       *raftlog.Log
	Machine   Machine
	Snapshots *snapstore.Store
	Layer     *peernet.Layer // nil without a peer port
	Logger    *slog.Logger

	Heartbeat time.Duration // a follower without heartbeats for so long starts an election
	Lease     time.Duration // a leader without answers from a majority for so long steps down
	LogBytes  int64         // a snapshot is taken for each LogBytes of log; as much is kept, or the state's size
	Timing    Timing

	KeepLess    func() int64 // how much of the log to keep while the disk is nearly full, 0 while it is not; may be nil
	MaxSnapshot func() int64 // the largest snapshot that is received now; with Layer

	// Connect opens a connection to a node, or finds an open one. ended is closed when the connection ends. If Connect
	// is nil, a leader whose process is gone is replaced after Heartbeat.
	Connect func(context.Context, peernet.Peer) (ended <-chan struct{}, err error)
	// Drop closes the connection to a former leader.
	Drop func(peernet.Peer)
	// Reads says why a member can't read a snapshot of this node's; nil: all can. It may ask the member.
	CheckSnapshotReadable func(id serverid.ID, address string) error
	// Forgot is called when a member's log ends before an entry that the member has acknowledged. It must not block.
	OnRollback func(id serverid.ID, acked, last uint64)
	// Applied is told how long it took to apply entries that were committed together. It may be nil.
	Applied func(took time.Duration)

	Fail        func(error)       // called when the node can't go on
	OnCandidate func()            // called when this node becomes a candidate
	OnLeader    func(serverid.ID) // called when another node, or this one, becomes the leader
	OnElected   func(term uint64) // called when this node becomes the leader, before anything else happens
}

// Timing are times that users can't set. A simulation sets shorter ones. Zero values mean the defaults.
type Timing struct {
	Commit      time.Duration // commitTimeout
	Transport   time.Duration // transportTimeout
	Stagger     time.Duration // campaignStagger
	LeaderProbe time.Duration // leaderProbeTimeout
	Redial      time.Duration // leaderRedial
	PreVote     time.Duration // preVoteTimeout
	Trim        time.Duration // trimTick
	Change      time.Duration // changeTimeout
}

func (t Timing) withDefaults() Timing {
	return Timing{
		Commit:      cmp.Or(t.Commit, commitTimeout),
		Transport:   cmp.Or(t.Transport, transportTimeout),
		Stagger:     cmp.Or(t.Stagger, campaignStagger),
		LeaderProbe: cmp.Or(t.LeaderProbe, leaderProbeTimeout),
		Redial:      cmp.Or(t.Redial, leaderRedial),
		PreVote:     cmp.Or(t.PreVote, preVoteTimeout),
		Trim:        cmp.Or(t.Trim, trimTick),
		Change:      cmp.Or(t.Change, changeTimeout),
	}
}

// A Node is a running Raft instance. Any number of goroutines may use it.
type Node struct {
	opts      Options
	id        serverid.ID
	log       *slog.Logger
	raft      *raft.Raft
	logs      *raftlog.Log
	fsm       *fsm
	transport transport
	peers     *peernet.Transport // the same; nil without a peer port
	started   atomic.Bool        // n.raft is set

	health   leaderHealth
	leaderAt atomic.Pointer[knownLeader] // see Leader
	newest   atomic.Pointer[newLeader]   // see following
	conflict atomic.Pointer[Conflict]    // see Conflict
	observations
	proposeMu wait.Mutex      // held while Raft is handed an entry, and by HandOver
	rejectLog *ratelog.Logger // of requests that were refused by fits

	trimAsked chan trimRequest
	ctx       context.Context // ends when the node begins to stop
	end       context.CancelFunc
	shut      raft.Future // of Raft's shutdown, set by Stop
	stopping  sync.Once
	wg        sync.WaitGroup
}

// A transport is Raft's transport, which can also make this node a candidate at once.
type transport interface {
	raft.Transport
	raft.WithPreVote
	Campaign() error
}

// Start starts Raft on a log, a state machine and snapshots that belong together. The caller closes these after Close.
func Start(opts Options) (*Node, error) {
	opts.Timing = opts.Timing.withDefaults()
	n := &Node{opts: opts, id: opts.ID, log: opts.Logger, logs: opts.Log,
		trimAsked: make(chan trimRequest), rejectLog: ratelog.New(opts.Logger)}
	n.ctx, n.end = context.WithCancel(context.Background())
	n.health.skip = make(chan struct{}, 1)
	n.observations.changed = make(chan struct{})
	n.transport = n.newTransport()
	if err := n.startRaft(); err != nil {
		n.end()
		if n.peers != nil {
			n.peers.Close()
		}
		return nil, fmt.Errorf("start raft: %w", err)
	}
	n.logs.Follow(n.servers()) // before t.Start below lets other nodes change the configuration
	n.started.Store(true)
	n.logs.Started(n.mayBeUnsynced)
	n.observe()
	if n.peers != nil {
		n.peers.Start()
	}
	n.wg.Go(func() { n.trim(opts.Snapshots.Newest()) })
	if opts.Layer != nil && opts.Connect != nil {
		n.wg.Go(n.watchLeader)
	}
	return n, nil
}

// undoBootstrap takes back what is left of a Bootstrap that did not come to its end. Raft writes term 1 before the
// first entry, and writes no entry where there is a term. No other server can have told this one of term 1: the first
// leader has a later one.
func (n *Node) undoBootstrap() error {
	last, err := n.logs.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if term, err := n.logs.Term(); err != nil || term != 1 {
		return err
	}
	if voted, err := n.logs.GetUint64([]byte("LastVoteTerm")); err == nil && voted > 0 {
		return nil
	}
	return n.logs.SetUint64([]byte("CurrentTerm"), 0)
}

// startRaft starts Raft. It turns Raft's panic, when Raft can't read its log or write its term, into an error.
func (n *Node) startRaft() (err error) {
	defer func() {
		p := recover()
		if cause := n.logs.Broken(); cause != nil {
			err = cause
		} else if p != nil {
			panic(p)
		}
	}()
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.id)
	c.HeartbeatTimeout = n.opts.Heartbeat
	c.ElectionTimeout = n.opts.Heartbeat
	c.LeaderLeaseTimeout = n.opts.Lease
	c.CommitTimeout = n.opts.Timing.Commit
	c.MaxAppendEntries = peernet.ReadEntries
	c.BatchApplyCh = true // entries that are proposed together are stored together
	c.NoSnapshotRestoreOnStart = true
	c.ShutdownOnRemove = false    // the Store notices, and says why it stops
	c.SnapshotThreshold = 1 << 62 // trim decides
	c.Logger = Logger(n.log)
	c.NoLegacyTelemetry = true
	if err := n.undoBootstrap(); err != nil {
		return err
	}
	var t raft.Transport = n.transport
	if n.peers != nil {
		t = preVoteTransport{n.peers, &n.health}
	}
	n.fsm = &fsm{m: n.opts.Machine, log: n.logs, applied: n.opts.Applied}
	n.fsm.noteApplied()
	n.raft, err = raft.NewRaft(c, n.fsm, n.logs, n.logs, n.opts.Snapshots, t)
	return err
}

func (n *Node) newTransport() transport {
	id := raft.ServerID(n.id)
	if n.opts.Layer == nil {
		return peernet.NewSingleNodeTransport(id)
	}
	n.opts.Layer.Start(func(id serverid.ID) bool { return n.started.Load() && n.Knows(id) }, n.opts.MaxSnapshot)
	n.peers = peernet.NewTransport(id, raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  n.opts.Layer,
		MaxPool: transportPool,
		Timeout: n.opts.Timing.Transport,
		Logger:  Logger(n.log),
	}), peernet.Hooks{
		Admit:                 n.admits,
		Follows:               n.follows,
		Durable:               n.logs.WaitDurable,
		Entry:                 n.entry,
		Leads:                 n.leadsIn,
		Sends:                 n.sends,
		CheckSnapshotReadable: n.opts.CheckSnapshotReadable,
		OnRollback:            n.opts.OnRollback,
	})
	return n.peers
}

// entry reads an entry of the log, nil when Raft does not have it.
func (n *Node) entry(index uint64) *raft.Log {
	e := new(raft.Log)
	if !n.started.Load() || index > n.raft.LastIndex() || n.logs.GetLog(index, e) != nil {
		return nil
	}
	return e
}

// sends tells whether this node leads in the given term and the configuration has the member at this address.
func (n *Node) sends(id serverid.ID, address string, term uint64) bool {
	m, ok := n.Member(id)
	return ok && m.Address == address && n.leadsIn(term)
}

// leadsIn tells whether this node leads in a term.
func (n *Node) leadsIn(term uint64) bool {
	return n.started.Load() && n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term
}

// follows tells whether this node follows a leader in its current term, which is the given one, and where its log ends.
func (n *Node) follows(leader serverid.ID, term uint64) (last uint64, ok bool) {
	if !n.started.Load() || n.raft.State() != raft.Follower || n.LeaderID() != leader {
		return 0, false
	}
	last = n.raft.LastIndex()
	return last, n.raft.CurrentTerm() == term
}

// mayBeUnsynced tells whether entries may be unsynced: see package raftlog.
func (n *Node) mayBeUnsynced() bool {
	if n.raft.State() != raft.Leader {
		return false
	}
	voters, _ := Count(n.Members())
	return voters >= 2
}

// Stop begins to stop the node without waiting for its disk, which may hang: Raft accepts nothing more, and sends no
// heartbeats that would keep the other nodes from electing a leader. The caller must still call Close. Stop may be
// called twice.
func (n *Node) Stop() {
	n.stopping.Do(func() {
		n.end()
		n.raft.DeregisterObserver(n.observer)
		n.shut = n.raft.Shutdown()
	})
}

// Disconnect calls Stop and closes Raft's connections, which Raft itself closes only after it has stopped.
func (n *Node) Disconnect() {
	n.Stop()
	if n.peers != nil {
		_ = n.peers.Close()
		n.peers.CloseStreams()
	}
}

// Stopped waits, after Stop, until Raft has stopped, so that its log and term no longer change. It returns an error
// after stopTimeout.
func (n *Node) Stopped() error {
	done := make(chan error, 1)
	go func() { done <- n.shut.Error() }()
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return fmt.Errorf("raft has not stopped after %s", stopTimeout)
	}
}

// Close stops the node and waits until it has stopped. It may be called twice. Callers that wait in Propose return at
// once, with ErrLost.
func (n *Node) Close() error {
	n.Stop()
	err := n.Stopped()
	if n.peers != nil {
		n.peers.CloseStreams()
	}
	n.wg.Wait()
	return err
}

// await waits for a future until the node is stopped: hashicorp/raft 1.7.3 forgets futures when it is shut down, so
// that they never end. Each such future then leaks one goroutine.
func (n *Node) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-n.ctx.Done():
		return ErrStopped
	}
}
