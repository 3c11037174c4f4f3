package raftnode

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// A Machine is the replicated state machine. Raft calls Apply, Advance and Install from one goroutine, in log order.
// The machine reports fatal errors directly to its creator.
type Machine interface {
	// Apply applies a committed entry and returns the result of each operation.
	Apply(index, term uint64, data []byte) ([]entry.Result, error)
	// Advance moves the applied index past a configuration entry, which does not change the state.
	Advance(index, term uint64)
	// SetMembers sets the encoded configuration that is in effect from the next applied entry on.
	SetMembers(configuration []byte)
	// Members returns the encoded configuration as of the last applied entry, or nil if it is unknown.
	Members() []byte
	// Install replaces the state with a state file received from another node.
	Install(file string) error
	// Flush writes all applied changes to the state file.
	Flush() error
	// Applied returns the index and term of the last applied entry.
	Applied() (index, term uint64)
	// Flushed returns the applied index that is stored in the state file, and the file's size in bytes.
	Flushed() (index uint64, size int64)
	// Bytes returns the total size of the live data.
	Bytes() uint64
}

// applied is the outcome of applying one log entry, as returned through Raft's future: one result per operation, or an
// error.
type applied struct {
	results []entry.Result
	err     error
}

// An fsm adapts the state machine to Raft's interface.
type fsm struct {
	m         Machine
	log       *raftlog.Log
	applied   func(took time.Duration) // applied is the callback Options.Applied, and may be nil.
	onMembers func()                   // onMembers is the callback Options.OnMembers, and may be nil.
	// last caches the position of the state machine's last applied entry. The transport reads it here, because the
	// transport must not block on the state machine.
	last atomic.Pointer[position]
	// passed is the position of the last entry that Raft has passed to the fsm, or skipped because of a snapshot.
	passed atomic.Pointer[position]
}

// resume notes that Raft continues after a snapshot with the given last entry and configuration.
func (f *fsm) resume(end position, members raft.Configuration) {
	f.m.SetMembers(raft.EncodeConfiguration(members))
	f.passed.Store(&end)
}

// noteApplied copies the state machine's last applied index and term to f.last.
func (f *fsm) noteApplied() {
	index, term := f.m.Applied()
	f.last.Store(&position{index, term})
}

var _ raft.BatchingFSM = &fsm{}

// Apply applies one committed entry.
func (f *fsm) Apply(l *raft.Log) any {
	results, err := f.m.Apply(l.Index, l.Term, l.Data)
	return applied{results, err}
}

// ApplyBatch applies committed entries in order.
func (f *fsm) ApplyBatch(ls []*raft.Log) []any {
	if f.applied != nil {
		defer func(began time.Time) { f.applied(time.Since(began)) }(time.Now())
	}
	defer f.noteApplied()
	results := make([]any, len(ls))
	for i, l := range ls {
		f.passed.Store(&position{l.Index, l.Term})
		switch l.Type {
		case raft.LogCommand:
			results[i] = f.Apply(l)
		case raft.LogConfiguration:
			f.m.SetMembers(l.Data)
			f.m.Advance(l.Index, l.Term)
			if f.onMembers != nil {
				f.onMembers()
			}
		}
	}
	return results
}

// Snapshot implements raft.FSM without copying any state. The state file itself serves as the snapshot, and Persist
// ensures that it is at or past the snapshot's index.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot{f.m}, nil }

// Restore installs a snapshot received from another node, and deletes the log entries that conflict with it. Only then
// does it mark the snapshot as installed. After a crash in between, the next startup therefore repeats both steps.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	f.log.VotersUnknown()
	if w, ok := r.(raft.ReadCloserWrapper); ok {
		r = w.WrappedReadCloser()
	}
	received, ok := r.(*snapstore.Received)
	if !ok {
		return fmt.Errorf("cannot restore the snapshot: unexpected reader type %T", r)
	}
	if err := f.m.Install(received.Name()); err != nil {
		return err
	}
	f.noteApplied()
	f.resume(position{received.Index, received.Term}, received.Members)
	if err := f.log.DropConflicting(received.Index, received.Term); err != nil {
		return err
	}
	index, _ := f.m.Applied()
	return received.Installed(index)
}

type snapshot struct{ m Machine }

// Persist flushes the state file, so that it is at or past the snapshot's index. It copies no data.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	own, ok := sink.(*snapstore.Sink)
	if !ok {
		return fmt.Errorf("cannot persist the snapshot: unexpected sink type %T", sink)
	}
	if err := s.m.Flush(); err != nil {
		return err
	}
	own.MarkLocal()
	return own.Close()
}

// Release implements raft.FSMSnapshot. There is nothing to release.
func (snapshot) Release() {}

// An anchoredLog is the log store that Raft uses. It keeps the last entry of the snapshot when Raft trims the log.
//
// A new leader may replace all later entries, and hashicorp/raft then looks for the preceding entry only in the log.
// Without that entry, it would reject every request until it got a snapshot. Raft's setting TrailingLogs cannot protect
// the entry, because it counts from the end of the log, which moves while the snapshot is taken.
type anchoredLog struct {
	*raftlog.Log
	snapshots *snapstore.Store
}

// DeleteRange implements raft.LogStore. A trim ends at or before the snapshot's last entry. A range of conflicting
// entries ends after that entry, and is deleted in full. If the entry itself conflicts with a received snapshot,
// fsm.Restore has deleted it before Raft trims the log.
func (l anchoredLog) DeleteRange(first, last uint64) error {
	if last != l.snapshots.Newest() || mutant.TrimSnapshotEntry {
		return l.Log.DeleteRange(first, last)
	}
	if first == last {
		return nil
	}
	return l.Log.DeleteRange(first, last-1)
}

// Snapshot takes a snapshot and truncates the log. It keeps the given number of trailing entries, and at least the
// entries from the snapshot's last entry on.
func (n *Node) Snapshot(entries uint64) error {
	if err := n.reconfigure(func(c *raft.ReloadableConfig) { c.TrailingLogs = max(entries, 1) }); err != nil {
		return err
	}
	err := n.await(n.raft.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrRaftShutdown) ||
		errors.Is(err, ErrStopped) {
		return nil
	}
	return err
}

// install passes an incoming snapshot to Raft and sends the response. Afterwards, Raft's cached position of the last
// log entry may be wrong, and install corrects it. If that fails, install responds with an error, so that the leader
// resends the snapshot.
func (n *Node) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	// Wrap the snapshot data in a reader that fails early if the data cannot be a state file of the announced size. The
	// connection is then closed.
	a := n.peers.CallLocal(raft.RPC{Command: req, Reader: boltfile.NewSizeCheckReader(rpc.Reader, req.Size)})
	if errors.Is(a.Error, state.ErrOtherHistory) {
		n.noteConflict(serverid.ID(req.ID), req.Term, n.fsm.last.Load().index)
	}
	resp, ok := a.Response.(*raft.InstallSnapshotResponse)
	isInstalled := ok && a.Error == nil && resp.Success
	if isInstalled && n.logs.Stale() {
		a.Error = n.fixLastEntry(req)
	}
	rpc.Respond(a.Response, a.Error)
}

// fixLastEntry corrects the position of the last log entry that hashicorp/raft caches, which can be stale after a
// snapshot is installed. The library updates that cache when it appends an entry. So fixLastEntry fakes a request from
// the leader to append the snapshot's final entry. The entry is not really stored.
func (n *Node) fixLastEntry(req *raft.InstallSnapshotRequest) error {
	end := &raft.Log{Index: req.LastLogIndex, Term: req.LastLogTerm, Type: raft.LogNoop}
	n.logs.FakeLastEntry(end)
	defer n.logs.FakeLastEntry(nil)
	a := n.peers.CallLocal(raft.RPC{Command: &raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term, Entries: []*raft.Log{end}}})
	if a.Error == nil && n.logs.Stale() {
		return errors.New("the leader changed while its snapshot was being installed")
	}
	return a.Error
}
