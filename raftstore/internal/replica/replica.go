// Package replica runs one Raft server: Raft, its log, the state machine, the batcher and the log's clock, over one set
// of files.
//
// A [Replica] does by itself what a leader and a follower have to do. It knows no protocol between nodes: others carry
// what it asks ([Questions]).
package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/replica/contention"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// A Replica is one life of one Raft server: Raft, its log, the state machine and the batcher over one set of files. Any
// goroutine may use it, also while it is closed.
type Replica struct {
	ID      serverid.ID
	Raft    *raftnode.Node
	Log     *raftlog.Log
	State   *state.Machine
	Batcher *batch.Batcher
	Turns   contention.Turns
	Clock   logtime.Clock
	Health  *memberhealth.Members
	Layer   *peernet.Layer // nil without a peer port
	// Serving is the last term in which this replica has led and applied an entry of its own; see Leads.
	Serving atomic.Uint64
	Context context.Context // ends when the replica begins to stop

	settings  Settings
	logger    *slog.Logger
	ask       Questions
	recovered *recovery.Recovery
	clocks    *voterClocks
	admission admission
	logRoom   atomic.Int64  // bytes that the Raft log can still take, counting its free pages
	reads     *readBatch    // of a leader: does it still lead?
	indexes   *readBatch    // of a follower: how far must it have come to answer?
	joined    atomic.Bool   // a voter by a configuration that it has applied; see HasJoined
	raised    atomic.Uint64 // a raisedLevel
	results   sync.Pool     // of *result; not global, since a channel must stay in its synctest bubble

	cancel    context.CancelFunc // ends Context
	ending    sync.Mutex         // held while Context ends, and by who adds to wg what Close has to wait for
	halting   sync.Once
	silencing sync.Once
	closing   sync.Once
	wg        sync.WaitGroup
}

// Open opens the files in cfg.Dir and starts Raft on them. When ctx ends, the replica stops what it does by itself; it
// is still to be closed. layer is nil for a node without a peer port. fail is called when the replica can't go on.
func Open(ctx context.Context, cfg Settings, id datadir.Identity, layer *peernet.Layer, ask Questions,
	fail func(error)) (_ *Replica, err error) {
	n := &Replica{ID: id.ID(), Health: memberhealth.New(), Layer: layer,
		settings: cfg, logger: cfg.Logger, ask: ask, recovered: id.Recovered, clocks: newVoterClocks()}
	n.Context, n.cancel = context.WithCancel(ctx)
	undo := []func(){n.cancel}
	defer func() {
		if err != nil {
			for i := len(undo) - 1; i >= 0; i-- {
				undo[i]()
			}
		}
	}()

	if !id.Fresh() { // before an empty log is made
		if err := raftlog.CheckThere(cfg.Dir, cfg.RaftLog); err != nil {
			return nil, cfg.adviseForeign(err)
		}
	}
	there, err := fsutil.Exists(filepath.Join(cfg.Dir, datadir.StateFile))
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	snapshots, err := snapstore.Open(filepath.Join(cfg.Dir, datadir.SnapshotDir), func() (int64, io.ReadCloser,
		error) {
		return n.State.Stream()
	})
	if err != nil {
		return nil, fmt.Errorf("snapshots: %w", err)
	}
	snapshots.Recovered(id.Recovered)
	if r := id.Recovered; r != nil && r.Ahead > snapshots.Newest() { // the log is to begin behind the state file
		if err := snapshots.Advance(r.Ahead, r.Term, r.Members); err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
	}
	snapshots.Check(func(file string, index uint64) error { return n.State.Check(file, index) })
	if err := n.openFiles(snapshots, fail); err != nil {
		return nil, err
	}
	undo = append(undo, func() { closeState(n.State, cfg.Dir, !there) }, func() { n.Log.Close() })

	if err := checkLevel(n.State, n.Log); err != nil {
		return nil, err
	}
	snapshots.Level(n.State.Level)
	if err := RecoverState(n.State, n.Log, snapshots); err != nil {
		return nil, err
	}
	if err := CheckFiles(n.State, n.Log, cfg.RaftLog, snapshots, id.Phase == datadir.PhaseMember); err != nil {
		return nil, cfg.adviseForeign(err)
	}
	if err := checkEnd(n.State, n.Log, snapshots, &cfg); err != nil {
		return nil, err
	}
	if err := n.Log.Claim(id.Fresh()); err != nil {
		return nil, cfg.adviseForeign(err)
	}
	if n.Raft, err = raftnode.Start(n.raftOptions(snapshots, fail)); err != nil {
		return nil, err
	}
	if cfg.Hooks.Started != nil {
		cfg.Hooks.Started(n.State, n.Raft)
	}

	n.admission.self, n.admission.records, n.admission.health = n.ID, n.State, n.Health
	n.Batcher = batch.New(batch.Options{
		Raft: n.Raft, Stamp: leadership{n}.stamp, Level: n.Level, Observe: cfg.Observer.Batched,
		Capacity: cfg.Sessions, MaxBytes: uint64(cfg.MaxBytes),
		Limit: cfg.BatchBytes, InFlight: cfg.InFlight, Waiting: cfg.Waiting, LogBytes: cfg.LogBytes,
		Admission: &n.admission,
	})
	n.Turns.Settle = n.Batcher.Settle
	n.Turns.Exists = func(in state.Space, key []byte) bool {
		_, exists, _ := n.State.Have(in, key, 0) // a failed state machine also fails the write
		return exists
	}
	n.reads = newReadBatch(func(ctx context.Context) (ReadIndex, error) { return ReadIndex{}, n.stillLeads(ctx) })
	n.indexes = newReadBatch(n.askIndex)
	n.wg.Go(leadership{n}.run)
	n.wg.Go(clockWatch{n}.run)
	n.wg.Go(diskWatch{n}.run)
	return n, nil
}

func (n *Replica) raftOptions(snapshots *snapstore.Store, fail func(error)) raftnode.Options {
	opts := raftnode.Options{
		ID:          n.ID,
		Log:         n.Log,
		Machine:     n.State,
		Snapshots:   snapshots,
		Layer:       n.Layer,
		Logger:      n.logger,
		Heartbeat:   n.settings.Heartbeat,
		Lease:       n.settings.Lease,
		LogBytes:    n.settings.LogBytes,
		KeepLess:    diskWatch{n}.keepsLog,
		Timing:      n.settings.Timing.Raft,
		Connect:     n.ask.Connect,
		MaxSnapshot: func() int64 { return maxSnapshot(n.settings.Dir) },
		Drop:        n.ask.Drop,
		Reads:       n.ask.Reads,
		Forgot:      n.ask.Forgot,
		Applied:     n.settings.Observer.Applied,
		Fail:        fail,
		Stood:       n.settings.Observer.Stood,
		Led:         n.settings.Observer.Led,
	}
	if n.settings.Hooks.Machine != nil {
		opts.Machine, opts.Elected = n.settings.Hooks.Machine(n.State)
	}
	return opts
}

// maxSnapshot is the size of the largest snapshot that a node receives. What is there stays there until the snapshot is
// complete.
func maxSnapshot(dir string) int64 {
	free, err := fsutil.Free(dir)
	if err != nil {
		return 0
	}
	return free - free/20
}

// Close stops Raft and closes the files. It may be called twice. An error is that of the files.
func (n *Replica) Close() error {
	var err error
	n.closing.Do(func() {
		n.Halt()
		err = n.Raft.Close()
		n.Silence()
		n.wg.Wait()
		err = errors.Join(err, n.Log.Close(), n.State.Close())
	})
	return err
}

// Abort has a replica that can't go on stand in nobody's way, without waiting for its disk, which may hang: what waits
// here is told to ask again, and no heartbeat keeps the other nodes from electing a leader. It is still to be closed.
func (n *Replica) Abort() {
	n.Halt()
	n.Raft.StopTalking()
	n.Silence()
}

// Halt begins to stop Raft, and what this replica does by itself.
func (n *Replica) Halt() {
	n.halting.Do(func() {
		n.ending.Lock()
		n.cancel()
		n.ending.Unlock()
		n.State.BeginShutdown() // Raft waits for the flush of a snapshot
		n.Raft.Stop()
	})
}

// Go runs f in a goroutine for which Close waits; false when the replica has begun to stop before.
func (n *Replica) Go(f func()) bool {
	n.ending.Lock()
	defer n.ending.Unlock()
	if n.Halted() {
		return false
	}
	n.wg.Go(f)
	return true
}

// Halted tells whether this replica has begun to stop.
func (n *Replica) Halted() bool {
	return n.Context.Err() != nil
}

// Silence has the requests that wait in this replica asked again.
func (n *Replica) Silence() {
	n.silencing.Do(func() {
		n.Batcher.Close()
		n.reads.close()
		n.indexes.close()
	})
}
