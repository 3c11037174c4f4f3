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
	peers     PeerCalls
	recovered *recovery.Recovery
	clocks    *clockSignals
	admission admission
	logSpace  atomic.Int64  // bytes that the Raft log can still take, counting its free pages
	reads     *readBatch    // of a leader: does it still lead?
	indexes   *readBatch    // of a follower: how far must it have come to answer?
	joined    atomic.Bool   // a voter by a configuration that it has applied; see HasJoined
	raised    atomic.Uint64 // a raisedLevel
	results   sync.Pool     // of *result; not global, since a channel must stay in its synctest bubble

	cancel     context.CancelFunc // ends Context
	cancelMu   sync.Mutex         // held while Context ends, and by who adds to wg what Close has to wait for
	haltOnce   sync.Once
	rejectOnce sync.Once
	closeOnce  sync.Once
	wg         sync.WaitGroup
}

// Open opens the files in cfg.Dir and starts Raft on them. When ctx ends, the replica stops what it does by itself; it
// is still to be closed. layer is nil for a node without a peer port. fail is called when the replica can't go on.
func Open(ctx context.Context, cfg Settings, id datadir.Identity, layer *peernet.Layer, peers PeerCalls,
	fail func(error)) (_ *Replica, err error) {
	r := &Replica{ID: id.ID(), Health: memberhealth.New(), Layer: layer,
		settings: cfg, logger: cfg.Logger, peers: peers, recovered: id.Recovered, clocks: newClockSignals()}
	r.Context, r.cancel = context.WithCancel(ctx)
	undo := []func(){r.cancel}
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
	stateExists, err := fsutil.Exists(filepath.Join(cfg.Dir, datadir.StateFile))
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	snapshots, err := snapstore.Open(filepath.Join(cfg.Dir, datadir.SnapshotDir), func() (int64, io.ReadCloser,
		error) {
		return r.State.Stream()
	})
	if err != nil {
		return nil, fmt.Errorf("snapshots: %w", err)
	}
	snapshots.Recovered(id.Recovered)
	if recovered := id.Recovered; recovered != nil && recovered.Ahead > snapshots.Newest() { // the log is to begin behind the state file
		if err := snapshots.Advance(recovered.Ahead, recovered.Term, recovered.Members); err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
	}
	snapshots.Check(func(file string, index uint64) error { return r.State.Check(file, index) })
	if err := r.openFiles(snapshots, fail); err != nil {
		return nil, err
	}
	undo = append(undo, func() { closeState(r.State, cfg.Dir, !stateExists) }, func() { r.Log.Close() })

	if err := checkLevel(r.State, r.Log); err != nil {
		return nil, err
	}
	snapshots.Level(r.State.Level)
	if err := RecoverState(r.State, r.Log, snapshots); err != nil {
		return nil, err
	}
	if err := CheckFiles(r.State, r.Log, cfg.RaftLog, snapshots, id.Phase == datadir.PhaseMember); err != nil {
		return nil, cfg.adviseForeign(err)
	}
	if err := checkLogEnd(r.State, r.Log, snapshots, &cfg); err != nil {
		return nil, err
	}
	if err := r.Log.Claim(id.Fresh()); err != nil {
		return nil, cfg.adviseForeign(err)
	}
	if r.Raft, err = raftnode.Start(r.raftOptions(snapshots, fail)); err != nil {
		return nil, err
	}
	if cfg.Hooks.Started != nil {
		cfg.Hooks.Started(r.State, r.Raft)
	}

	r.admission.self, r.admission.records, r.admission.health = r.ID, r.State, r.Health
	r.Batcher = batch.New(batch.Options{
		Raft: r.Raft, Timestamp: leaderLoop{r}.nextTimestamp, Level: r.Level, Observe: cfg.Observer.ObserveBatch,
		Capacity: cfg.Sessions, MaxBytes: uint64(cfg.MaxBytes),
		Limit: cfg.BatchBytes, InFlight: cfg.InFlight, Waiting: cfg.Waiting, LogBytes: cfg.LogBytes,
		Admission: &r.admission,
	})
	r.Turns.Settle = r.Batcher.Settle
	r.Turns.Exists = func(in state.Space, key []byte) bool {
		_, exists, _ := r.State.Have(in, key, 0) // a failed state machine also fails the write
		return exists
	}
	r.reads = newReadBatch(func(ctx context.Context) (ReadIndex, error) { return ReadIndex{}, r.verifyLeadership(ctx) })
	r.indexes = newReadBatch(r.requestReadIndex)
	r.wg.Go(leaderLoop{r}.run)
	r.wg.Go(clockWatch{r}.run)
	r.wg.Go(diskWatch{r}.run)
	return r, nil
}

func (r *Replica) raftOptions(snapshots *snapstore.Store, fail func(error)) raftnode.Options {
	opts := raftnode.Options{
		ID:                    r.ID,
		Log:                   r.Log,
		Machine:               r.State,
		Snapshots:             snapshots,
		Layer:                 r.Layer,
		Logger:                r.logger,
		Heartbeat:             r.settings.Heartbeat,
		Lease:                 r.settings.Lease,
		LogBytes:              r.settings.LogBytes,
		KeepLess:              diskWatch{r}.logRetention,
		Timing:                r.settings.Timing.Raft,
		Connect:               r.peers.Connect,
		MaxSnapshot:           func() int64 { return maxSnapshot(r.settings.Dir) },
		Drop:                  r.peers.Drop,
		CheckSnapshotReadable: r.peers.CheckSnapshotSupport,
		OnRollback:            r.peers.OnLogRollback,
		Applied:               r.settings.Observer.Applied,
		Fail:                  fail,
		OnCandidate:           r.settings.Observer.ObserveCampaign,
		OnLeader:              r.settings.Observer.ObserveLeaderChange,
	}
	if r.settings.Hooks.Machine != nil {
		opts.Machine, opts.OnElected = r.settings.Hooks.Machine(r.State)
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
func (r *Replica) Close() error {
	var err error
	r.closeOnce.Do(func() {
		r.Halt()
		err = r.Raft.Close()
		r.RejectPending()
		r.wg.Wait()
		err = errors.Join(err, r.Log.Close(), r.State.Close())
	})
	return err
}

// Abort has a replica that can't go on stand in nobody's way, without waiting for its disk, which may hang: what waits
// here is told to ask again, and no heartbeat keeps the other nodes from electing a leader. It is still to be closed.
func (r *Replica) Abort() {
	r.Halt()
	r.Raft.Disconnect()
	r.RejectPending()
}

// Halt begins to stop Raft, and what this replica does by itself.
func (r *Replica) Halt() {
	r.haltOnce.Do(func() {
		r.cancelMu.Lock()
		r.cancel()
		r.cancelMu.Unlock()
		r.State.BeginShutdown() // Raft waits for the flush of a snapshot
		r.Raft.Stop()
	})
}

// Go runs f in a goroutine for which Close waits; false when the replica has begun to stop before.
func (r *Replica) Go(f func()) bool {
	r.cancelMu.Lock()
	defer r.cancelMu.Unlock()
	if r.Halted() {
		return false
	}
	r.wg.Go(f)
	return true
}

// Halted tells whether this replica has begun to stop.
func (r *Replica) Halted() bool {
	return r.Context.Err() != nil
}

// Silence has the requests that wait in this replica asked again.
func (r *Replica) RejectPending() {
	r.rejectOnce.Do(func() {
		r.Batcher.Close()
		r.reads.close()
		r.indexes.close()
	})
}
