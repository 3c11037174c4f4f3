package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// A history is a Raft log written by a test. The entry with index i is entries[i-1].
type history struct {
	entries  []*raft.Log
	stamp    uint64
	sessions map[uint64]bool // the IDs of the open client sessions
	dumps    map[uint64][]string
}

const historyTerm = 3

func (h *history) last() uint64 { return uint64(len(h.entries)) }

func (h *history) append(kind raft.LogType, data []byte) {
	h.entries = append(h.entries, &raft.Log{Index: h.last() + 1, Term: historyTerm, Type: kind, Data: data})
}

// openSessionOp returns the operation that opens the client session with ID origin.
func openSessionOp(origin uint64) entry.Op {
	return entry.Op{Kind: entry.Session, Identity: entry.Identity{Origin: origin}}
}

// command appends a log entry with the given operations. It prepends an operation to open each client session that is
// not open yet.
func (h *history) command(ops ...entry.Op) {
	if h.sessions == nil {
		h.sessions = map[uint64]bool{}
	}
	for _, op := range ops {
		if !h.sessions[op.Origin] {
			h.sessions[op.Origin] = true
			ops = append([]entry.Op{openSessionOp(op.Origin)}, ops...)
		}
	}
	b := entry.Begin(nil)
	for i := range ops {
		b = entry.AppendOp(b, &ops[i])
	}
	h.stamp++
	entry.PutHeader(b, entry.Header{Stamp: h.stamp, Count: len(ops)})
	h.append(raft.LogCommand, b)
}

// members appends a configuration entry that makes the named nodes the voters.
func (h *history) members(names ...string) {
	h.append(raft.LogConfiguration, raft.EncodeConfiguration(configuration(names...)))
}

// serverID returns the Raft server ID that tests use for the named node.
func serverID(name string) raft.ServerID { return raft.ServerID(serverid.New(name, "00000001")) }

// configuration returns a Raft configuration in which the named nodes are voters. Each node's address is its name.
func configuration(names ...string) (c raft.Configuration) {
	for _, n := range names {
		c.Servers = append(c.Servers, raft.Server{ID: serverID(n), Address: raft.ServerAddress(n)})
	}
	return c
}

// addOp returns an operation that adds the cache entry with the given id. origin and counter are the operation's client
// session ID and sequence number.
func addOp(origin, counter uint64, id string) entry.Op {
	op := removeOp(origin, counter, id)
	op.Kind, op.Timeout, op.Data = entry.Add, 24*60*60_000, fmt.Appendf(nil, "data of %s, %d", id, counter)
	return op
}

func removeOp(origin, counter uint64, id string) entry.Op {
	return entry.Op{Kind: entry.Remove, Identity: entry.Identity{Origin: origin, Counter: counter, Low: 1},
		ID: []byte(id)}
}

// configurationAt returns the Raft configuration in effect at index, and the index of the entry that set it.
func (h *history) configurationAt(index uint64) (c raft.Configuration, made uint64) {
	for _, e := range h.entries[:index] {
		if e.Type == raft.LogConfiguration {
			c, made = raft.DecodeConfiguration(e.Data), e.Index
		}
	}
	return c, made
}

// state returns a new state machine that has applied the history up to index.
func (h *history) state(t testing.TB, index uint64) *state.Machine {
	t.Helper()
	m, err := state.Open(filepath.Join(t.TempDir(), datadir.StateFile), state.Options{})
	testutil.OK(t, err)
	t.Cleanup(func() { m.Close() })
	for _, e := range h.entries[:index] {
		applyEntry(t, m, e)
	}
	return m
}

// dump returns the contents of the state machine after applying the history up to index. Results are cached.
func (h *history) dump(t testing.TB, index uint64) []string {
	t.Helper()
	if h.dumps == nil {
		h.dumps = make(map[uint64][]string)
	}
	if h.dumps[index] == nil {
		h.dumps[index] = statedump.Lines(t, h.state(t, index))
	}
	return h.dumps[index]
}

// A follower is a real replica with its own data directory. The test plays the role of its Raft leader, and sends it
// entries from a prepared log.
type follower struct {
	t      *testing.T
	h      *history
	dir    string
	kind   LogKind
	files  raftlog.Files // the Raft log's files
	leader *peernet.Transport
	mux    *peernet.Mux
	// onFail, if it is not nil, receives the error that stops the node. Otherwise such an error fails the test.
	onFail func(error)
	// onReceived, if it is not nil, is called before a received snapshot replaces the state file.
	onReceived func() error
	*replica.Replica
}

func newFollower(t *testing.T, h *history, kind LogKind) *follower {
	t.Helper()
	return startFollower(t, h, kind, t.TempDir())
}

func startFollower(t *testing.T, h *history, kind LogKind, dir string) *follower {
	t.Helper()
	f := &follower{t: t, h: h, dir: dir, kind: kind}
	f.leader = f.sender("n1")
	t.Cleanup(f.stop)
	f.start()
	return f
}

// sender returns a transport that sends Raft requests as the named member.
func (f *follower) sender(name string) *peernet.Transport {
	_, layer := peerPort(f.t, name)
	t := peernet.NewTransport(serverID(name), raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: layer, MaxPool: 2, Timeout: 20 * time.Second, Logger: raftnode.Logger(slog.New(slog.DiscardHandler)),
	}), peernet.Hooks{})
	f.t.Cleanup(func() { t.Close() })
	return t
}

// peerPort opens a listener for Raft connections to the named test node. It does not serve other peer requests.
func peerPort(t testing.TB, name string) (*peernet.Mux, *peernet.Layer) {
	t.Helper()
	mux, err := peernet.Listen("127.0.0.1:0", peernet.Options{
		Network: testutil.NetworkOf(t),
		Logger:  slog.New(slog.DiscardHandler),
		Serve:   func(nc net.Conn, _, _ serverid.ID) { nc.Close() },
	})
	testutil.OK(t, err)
	t.Cleanup(func() { mux.Close() })
	return mux, mux.Layer(peernet.Peer{ID: serverid.ID(serverID(name)), Address: mux.Addr().String()})
}

// open opens the follower's Raft replica. p says whether the follower is new, joining or already a member. The
// heartbeat timeout is an hour, so the replica never starts an election by itself.
func (f *follower) open(p datadir.Phase) (n *replica.Replica, err error) {
	cfg := Config{Dir: f.dir, Name: "n3", RaftLog: f.kind, Heartbeat: time.Hour, DiskReserve: -1}.withDefaults()
	cfg.hooks.LogFiles = func(path string, opts raftlog.Options) (_ raftlog.Files, err error) {
		f.files, err = raftlog.OpenFiles(path, opts)
		return f.files, err
	}
	mux, layer := peerPort(f.t, cfg.Name)
	id := datadir.Identity{Name: cfg.Name, Incarnation: "00000001", Phase: p}
	calls := replica.PeerCalls{Clock: noPeerClock, OnSnapshotReceived: f.onReceived}
	n, err = replica.Open(f.t.Context(), cfg.replicaSettings(), id, layer, calls, f.fail)
	if err != nil {
		mux.Close()
		return nil, err
	}
	f.mux = mux
	return n, nil
}

func (f *follower) start() {
	f.t.Helper()
	p := datadir.PhaseMember
	if empty, err := filepath.Glob(filepath.Join(f.dir, "*")); err != nil || len(empty) == 0 {
		p = datadir.PhaseNew
	}
	n, err := f.open(p)
	testutil.OK(f.t, err)
	f.Replica = n
}

func (f *follower) fail(err error) {
	if f.onFail == nil {
		f.t.Error("the node has failed:", err)
		return
	}
	f.onFail(err)
}

func (f *follower) stop() {
	if f.Replica != nil {
		testutil.OK(f.t, errors.Join(f.mux.Close(), f.Close()))
		f.Replica = nil
	}
}

func (f *follower) restart() {
	f.t.Helper()
	f.stop()
	f.start()
}

func (f *follower) address() raft.ServerAddress { return raft.ServerAddress(f.mux.Addr().String()) }

func (f *follower) header() raft.RPCHeader { return headerOf(f.leader, "n1") }

// headerOf returns the header for Raft requests that the named node sends through t.
func headerOf(t *peernet.Transport, name string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(serverID(name)),
		Addr: []byte(t.LocalAddr())}
}

// append sends the follower the prepared log entries in the index range [from, to], and marks them as committed. If the
// range is empty, it sends only the commit index.
func (f *follower) append(from, to uint64) { f.t.Helper(); f.appendUpTo(from, to, to) }

// appendUpTo sends the follower the prepared log entries in the index range [from, to]. committed is the leader's
// commit index.
func (f *follower) appendUpTo(from, to, committed uint64) {
	f.t.Helper()
	req := &raft.AppendEntriesRequest{
		RPCHeader:         f.header(),
		Term:              historyTerm,
		PrevLogEntry:      from - 1,
		Entries:           f.h.entries[from-1 : to],
		LeaderCommitIndex: committed,
	}
	f.mustAppend(req)
}

// mustAppend sets req.PrevLogTerm from the history, sends req, and fails the test unless the follower accepts it.
func (f *follower) mustAppend(req *raft.AppendEntriesRequest) {
	f.t.Helper()
	if before := req.PrevLogEntry; before > 0 {
		req.PrevLogTerm = f.h.entries[before-1].Term
	}
	var resp raft.AppendEntriesResponse
	if err := f.leader.AppendEntries(serverID("n3"), f.address(), req, &resp); err != nil || !resp.Success {
		f.t.Fatalf("%d entries after index %d were rejected: %v, last index %d", len(req.Entries),
			req.PrevLogEntry, err,
			resp.LastLog)
	}
}

// install sends the follower a snapshot, and fails the test unless the follower accepts it. announced is the log index
// given in the InstallSnapshot request.
func (f *follower) install(announced uint64, content []byte) {
	f.t.Helper()
	testutil.OK(f.t, f.send(announced, len(content), bytes.NewReader(content)))
}

// send sends the follower a snapshot of size bytes from r, and returns an error unless the follower accepts it.
// announced is the log index given in the InstallSnapshot request.
func (f *follower) send(announced uint64, size int, r io.Reader) error {
	c, made := f.h.configurationAt(announced)
	req := &raft.InstallSnapshotRequest{
		RPCHeader:          f.header(),
		SnapshotVersion:    1,
		Term:               historyTerm,
		LastLogIndex:       announced,
		LastLogTerm:        f.h.entries[announced-1].Term,
		Configuration:      raft.EncodeConfiguration(c),
		ConfigurationIndex: made,
		Size:               int64(size),
	}
	var resp raft.InstallSnapshotResponse
	if err := f.leader.InstallSnapshot(serverID("n3"), f.address(), req, &resp, r); err != nil || !resp.Success {
		return fmt.Errorf("the snapshot at index %d was rejected: %w", announced, err)
	}
	return nil
}

// waitForApplied waits until the follower has applied the log up to index.
func (f *follower) waitForApplied(index uint64) {
	f.t.Helper()
	testutil.Until(f.t, func() error {
		if done, _ := f.State.Applied(); done < index {
			return fmt.Errorf("applied index is %d, want %d", done, index)
		}
		return nil
	})
}

// takeSnapshot makes the follower take a snapshot and trim its log. It retries, because Raft refuses while a membership
// change has not been applied.
func (f *follower) takeSnapshot() {
	f.t.Helper()
	testutil.Until(f.t, func() error { return f.Raft.Snapshot(1) })
}

// wantState waits until the follower has applied the log up to index. It then compares the follower's state with a
// reference state machine that has applied the same entries.
func (f *follower) wantState(index uint64) {
	f.t.Helper()
	f.waitForApplied(index)
	if err := statedump.Diff(statedump.Lines(f.t, f.State), f.h.dump(f.t, index)); err != nil {
		f.t.Fatalf("at %d: %v", index, err)
	}
}

// wantSurvivesRestart restarts the follower and checks that it has the state and membership of the whole history.
func (f *follower) wantSurvivesRestart() {
	f.t.Helper()
	f.restart()
	f.append(f.h.last()+1, f.h.last())
	f.wantState(f.h.last())
	f.wantMembers(f.h.last())
}

// wantMembers checks that the follower's membership equals the history's configuration at index.
func (f *follower) wantMembers(index uint64) {
	f.t.Helper()
	want, _ := f.h.configurationAt(index)
	var members []raftnode.Member
	for _, s := range want.Servers {
		members = append(members, raftnode.Member{ID: serverid.ID(s.ID), Address: string(s.Address),
			Voter: s.Suffrage == raft.Voter})
	}
	if got := f.Raft.Members(); !slices.Equal(got, members) {
		f.t.Fatalf("members at index %d: got %v, want %v", index, got, members)
	}
}

// noPeerClock is a stub for reading a peer's clock. It always fails with errRetry.
func noPeerClock(context.Context, peernet.Peer) (replica.ClockResponse, error) {
	return replica.ClockResponse{}, errRetry
}
