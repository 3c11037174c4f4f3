package state

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// manualFlush disables automatic flushes, so that the test decides when to flush.
var manualFlush = Options{FlushInterval: 24 * time.Hour, FlushBytes: math.MaxInt, HoldBytes: math.MaxInt}

func openAt(t testing.TB, path string, o Options) *Machine {
	t.Helper()
	m, err := Open(path, o)
	testutil.OK(t, err)
	t.Cleanup(func() { m.Close() })
	return m
}

func newMachine(t testing.TB, o Options) *Machine {
	t.Helper()
	return openAt(t, filepath.Join(t.TempDir(), "state.db"), o)
}

// reopen closes m and returns a new machine opened on the same state file.
func reopen(t testing.TB, m *Machine) *Machine {
	t.Helper()
	testutil.OK(t, m.Close())
	return openAt(t, m.path, manualFlush)
}

// crash simulates a crash and restart. It opens a copy of m's state file, without the unflushed changes, and replays
// the rest of log.
func crash(t testing.TB, m *Machine, log [][]byte) *Machine {
	t.Helper()
	path := filepath.Join(t.TempDir(), "state.db")
	testutil.CopyFile(t, m.path, path)
	m.Close()
	m = openAt(t, path, manualFlush)
	applied, _ := m.Applied()
	for i, e := range log[applied:] {
		_, err := m.Apply(applied+uint64(i)+1, 1, e)
		testutil.OK(t, err)
	}
	return m
}

func encode(h entry.Header, ops ...entry.Op) []byte {
	b := entry.Begin(nil)
	for i := range ops {
		b = entry.AppendOp(b, &ops[i])
	}
	h.Count = len(ops)
	entry.PutHeader(b, h)
	return b
}

// counter is the most recent request number generated for tests that do not choose their own.
var counter uint64

func identity() entry.Identity {
	counter++
	return entry.Identity{Origin: 1, Counter: counter, Low: counter}
}

func addOp(id string, timeout uint64, data string) entry.Op {
	return entry.Op{Kind: entry.Add, Identity: identity(), Timeout: timeout, ID: []byte(id), Data: []byte(data)}
}

func removeOp(id string) entry.Op {
	return entry.Op{Kind: entry.Remove, Identity: identity(), ID: []byte(id)}
}

// opened records, by state file path, the client sessions that applyNext has opened.
var opened = map[string]map[uint64]bool{}

func openSessionOp(clientSession uint64) entry.Op {
	return entry.Op{Kind: entry.Session, Identity: entry.Identity{Origin: clientSession}}
}

// applyNext applies ops as m's next log entry and returns their statuses. It first opens any client session that ops
// use for the first time. Parallel tests must not call it.
func applyNext(t testing.TB, m *Machine, h entry.Header, ops ...entry.Op) []wire.Status {
	t.Helper()
	known := opened[m.path]
	if known == nil {
		known = map[uint64]bool{}
		opened[m.path] = known
	}
	var all []entry.Op
	for _, op := range ops {
		if !known[op.Origin] {
			known[op.Origin] = true
			all = append(all, openSessionOp(op.Origin))
		}
	}
	index, _ := m.Applied()
	st, err := m.Apply(index+1, 1, encode(h, append(all, ops...)...))
	testutil.OK(t, err)
	return statuses(st[len(all):])
}

func statuses(results []entry.Result) (list []wire.Status) {
	for _, r := range results {
		list = append(list, r.Status)
	}
	return list
}

func flush(t testing.TB, m *Machine) {
	t.Helper()
	testutil.OK(t, m.Flush())
}

func get(t testing.TB, m *Machine, id string) string {
	t.Helper()
	data, ok, err := m.Get(Sessions, []byte(id), 0)
	testutil.OK(t, err)
	if !ok {
		return ""
	}
	return string(data.Bytes)
}

// dump returns a text form of m's whole logical state, for comparing machines: everything that reads can see or that
// later results depend on.
func dump(t testing.TB, m *Machine) string {
	t.Helper()
	var lines []string
	m.mu.RLock()
	lists := map[string]spaces{"there": m.c.spaces}
	if m.c.staged != nil {
		lists["staged"] = m.c.staged.spaces
	}
	for name, spaces := range lists {
		for in, s := range spaces.all {
			var items []string
			for _, r := range s.index.order {
				x := s.index.at(r)
				items = append(items, fmt.Sprintf("%q %d %d %d %d", s.index.appendID(nil, r), x.expiry, x.seq, x.flags,
					x.kind))
			}
			slices.Sort(items)
			lines = append(lines, fmt.Sprint(name, in, s.sealedBy[0], items))
		}
	}
	slices.Sort(lines)
	for _, o := range slices.Sorted(maps.Keys(m.c.clientSessions.byID)) {
		or := m.c.clientSessions.byID[o]
		if or.lastSeen+clientSessionTTL < m.c.clientSessions.clock {
			continue // skip an expired client session, whether or not it has been removed yet
		}
		w := or.window
		for len(w) > 0 && w[len(w)-1] == 0 {
			w = w[:len(w)-1]
		}
		lines = append(lines, fmt.Sprintf("client session %d: %d %d %v %v",
			o, or.low, or.lastSeen, w, or.liveVersions()))
	}
	lines = append(lines, fmt.Sprintf("generations %x %x", m.c.generations.encode(), m.c.generations.encodeDatabases()))
	lines = append(lines, fmt.Sprint(m.c.applied, m.c.appliedTerm, m.c.stamp, m.c.seq, m.c.clientSessions.clock))
	lines = append(lines, fmt.Sprint("key sets ", m.c.keySets))
	type name struct {
		in Space
		id string
	}
	var there []name
	for in, s := range m.c.spaces.all {
		for _, r := range s.index.order {
			there = append(there, name{in, string(s.index.appendID(nil, r))})
		}
	}
	m.mu.RUnlock()
	slices.SortFunc(there, func(a, b name) int { return cmp.Or(cmp.Compare(a.in, b.in), cmp.Compare(a.id, b.id)) })
	for _, n := range there {
		d, _, err := m.Get(n.in, []byte(n.id), 0)
		testutil.OK(t, err)
		lines = append(lines, string(d.Bytes))
	}
	return fmt.Sprintf("%q", lines)
}

// A generator produces random log entries with advancing timestamps. They contain writes, deletes, restores and retries
// from a few client sessions.
type generator struct {
	r              *rand.Rand
	stamp          uint64
	clientSessions []entry.Identity
	past           []entry.Op // past holds the operations generated so far, so that they can be repeated as retries.
	made           int        // number of operations generated, excluding retries
	restore        string     // ID of the restore in progress
	staged         uint64     // staged is the number of items that the restore in progress has delivered.
	stored         uint64     // newest record version, set by the test
	keys           *seal.Keys // keys is nil until useOutOfLine is called.
}

// useOutOfLine makes the generator use level.OutOfLine, with some large values and some sealed records. The store then
// has no limits, because the leader chooses the victims at that level.
func (g *generator) useOutOfLine(t testing.TB) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	_, err := seal.Create(path, time.Hour, time.Now())
	testutil.OK(t, err)
	g.keys, err = seal.Open(path)
	testutil.OK(t, err)
	t.Cleanup(g.keys.Close)
}

// randomSize returns the size of a value. One in eight is near or above the size from which values are out of line.
func randomSize(r *rand.Rand) int {
	switch r.IntN(16) {
	case 0:
		return pageSize/2 - r.IntN(60)
	case 1:
		return pageSize/2 + r.IntN(pageSize/4)
	}
	return r.IntN(300)
}

func (g *generator) size() int {
	if g.keys != nil {
		return min(randomSize(g.r), wire.MaxData-1)
	}
	return g.r.IntN(300)
}

func newGenerator(seed uint64) *generator {
	g := &generator{r: rand.New(rand.NewPCG(seed, seed)), stamp: 1_000_000}
	for i := range 4 {
		g.clientSessions = append(g.clientSessions, entry.Identity{Origin: uint64(i + 1), Low: 1})
	}
	return g
}

func (g *generator) entry() (entry.Header, []entry.Op) {
	switch n := g.r.IntN(40); {
	case n == 0:
		g.stamp += uint64(g.r.IntN(30 * 60 * 1000)) // simulate a new leader whose clock is ahead
	case n == 1:
		g.stamp -= uint64(g.r.IntN(50)) // simulate a new leader whose clock is behind
	case n < 18:
		g.stamp += uint64(3000 + g.r.IntN(3000)) // simulate an idle period
	default:
		g.stamp += uint64(g.r.IntN(20))
	}
	h := entry.Header{Stamp: g.stamp, Version: level.KeySetVersions}
	if g.r.IntN(3) > 0 {
		h.Capacity = 30
	}
	if g.r.IntN(3) > 0 {
		h.Bytes = 4000
	}
	if g.keys != nil {
		h = entry.Header{Stamp: g.stamp, Version: level.OutOfLine}
	}
	var ops []entry.Op
	for range g.r.IntN(8) {
		ops = append(ops, g.op())
	}
	return h, ops
}

func (g *generator) op() entry.Op {
	if len(g.past) > 0 && g.r.IntN(6) == 0 {
		op := g.past[g.r.IntN(len(g.past))]
		if o := g.clientSessions[op.Origin-1]; g.r.IntN(2) == 0 && o.Low <= op.Counter {
			// A real retry carries the client's current oldest pending request number in the field Low. An operation
			// that keeps the old number simulates a delayed duplicate.
			op.Low = o.Low
		}
		return op
	}
	// Pick any client session but the last. The last is used so rarely that it expires between uses.
	n := g.r.IntN(len(g.clientSessions) - 1)
	if g.made++; g.made%1500 == 1 {
		n = len(g.clientSessions) - 1
	}
	o := &g.clientSessions[n]
	o.Counter += 1 + uint64(g.r.IntN(2))
	if o.Counter-o.Low > 20 {
		o.Low = o.Counter - uint64(g.r.IntN(20))
	}
	if o.Counter < 3 || g.r.IntN(150) == 0 {
		return openSessionOp(o.Origin) // usually the client session is already open
	}
	if g.r.IntN(25) == 0 {
		op := g.replacing()
		op.Identity = *o
		g.past = append(g.past, op)
		return op
	}
	if g.r.IntN(3) == 0 {
		op := g.onRecord()
		if g.r.IntN(3) == 0 {
			op = entry.Op{Kind: entry.Change, Data: g.parts()}
		}
		op.Identity = *o
		g.past = append(g.past, op)
		return op
	}
	op := entry.Op{Kind: entry.Add, Identity: *o, ID: fmt.Appendf(nil, "session %d", g.r.IntN(120))}
	switch g.r.IntN(12) {
	case 0, 1, 2:
		op.Kind = entry.Remove
	default:
		op.Timeout = []uint64{0, 1, 40, 400, 3000, 600_000}[g.r.IntN(6)]
		op.Data = make([]byte, 1+g.size())
		for i := range op.Data {
			op.Data[i] = byte(g.r.Uint32())
		}
	}
	g.past = append(g.past, op)
	if len(g.past) > 200 {
		g.past = g.past[100:]
	}
	return op
}

// onRecord returns a random conditional write or delete of one of a few records or, rarely, an operation that deletes
// all records.
func (g *generator) onRecord() entry.Op {
	op := entry.Op{Kind: entry.Store, ID: fmt.Appendf(nil, "session %d", g.r.IntN(6))}
	op.If.If = wire.If(g.r.IntN(4))
	if op.If.If == wire.IfVersion {
		op.If.Version = g.stored - uint64(g.r.IntN(4))
	}
	switch n := g.r.IntN(200); {
	case n == 0:
		return entry.Op{Kind: entry.ClearRecords}
	case n < 40:
		op.Kind = entry.Erase
	default:
		op.Flags, op.Keep = g.r.Uint32(), g.r.IntN(4) == 0
		op.Reseal = op.Keep && g.r.IntN(2) == 0
		op.Timeout = []uint64{0, 1, 400, 600_000, 1 << 40}[g.r.IntN(5)]
		op.Data = make([]byte, g.size())
		if g.keys != nil && op.Timeout == 0 && !op.Keep {
			op.Data, _ = g.keys.Seal(nil, 0, op.ID, op.Data, seal.Forever) // The machine refuses a failed result.
			op.Sealed = true
		}
		if g.r.IntN(4) == 0 {
			op.ID = append(op.ID, make([]byte, 200)...)
		}
	}
	return op
}

// parts returns the encoded parts of a random Change operation on a few records in a few databases.
func (g *generator) parts() (b []byte) {
	if g.r.IntN(40) == 0 {
		b = entry.AppendPart(b, &entry.Part{Part: wire.Part{Do: wire.DoEmpty, DB: uint8(g.r.IntN(3))}})
	}
	for _, n := range g.r.Perm(12)[:1+g.r.IntN(4)] {
		op := g.onRecord()
		p := entry.Part{Part: wire.Part{Do: wire.DoStore, DB: uint8(n % 3), Key: fmt.Appendf(nil, "session %d", n/3)}}
		if op.Kind != entry.Store {
			p.Do = wire.Do(g.r.IntN(3))
		}
		if g.r.IntN(3) == 0 {
			p.If = op.If
		}
		if p.Do == wire.DoStore {
			p.Record = wire.Record{Value: op.Data, Flags: op.Flags, KeepExpiry: op.Keep, Type: wire.Type(g.r.IntN(5)),
				Timeout: time.Duration(min(op.Timeout, 1<<40)) * time.Millisecond}
			p.Reseal, p.Sealed = op.Reseal, op.Sealed
		}
		b = entry.AppendPart(b, &p)
	}
	return b
}

// replacing returns a random step of a restore, or an operation that deletes all sessions.
func (g *generator) replacing() entry.Op {
	switch n := g.r.IntN(8); {
	case n == 0 || g.restore == "":
		g.restore, g.staged = fmt.Sprint("restore ", g.made), 0
		return entry.Op{Kind: entry.Stage, ID: []byte(g.restore)}
	case n == 1:
		return entry.Op{Kind: entry.ClearSessions}
	case n == 2:
		count := g.staged - uint64(g.r.IntN(5)/4) // sometimes use a wrong item count, so that the restore fails
		data := entry.AppendReplace(nil, count, g.r.IntN(4) > 0)
		return entry.Op{Kind: entry.Replace, ID: []byte(g.restore), Data: data}
	}
	var b []byte
	for range 1 + g.r.IntN(8) {
		g.staged++
		r := backup.Record{State: g.r.IntN(3) == 0, Expiry: g.stamp - 1000 + uint64(g.r.IntN(100_000)),
			ID: fmt.Append(nil, "session ", g.staged), Data: fmt.Append(nil, "of ", g.restore)}
		if r.State {
			r.DB, r.Type = uint8(g.r.IntN(3)), wire.Type(g.r.IntN(2))
		}
		b = r.Append(b)
	}
	return entry.Op{Kind: entry.Stage, ID: []byte(g.restore), Data: b}
}

// snapshotBytes returns m's state file as it would be sent to another node.
func snapshotBytes(t testing.TB, m *Machine) []byte {
	t.Helper()
	size, r, err := m.Stream()
	testutil.OK(t, err)
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil || int64(len(b)) != size {
		t.Fatalf("got %d bytes, want %d: %v", len(b), size, err)
	}
	return b
}

// installSnapshot writes received to a file and installs it as m's state.
func installSnapshot(m *Machine, received []byte) error {
	path := m.path + ".received"
	if err := os.WriteFile(path, received, 0o600); err != nil {
		return err
	}
	return m.Install(path)
}

func have(t testing.TB, m *Machine, id string) bool {
	t.Helper()
	_, there, err := m.Have(Sessions, []byte(id), 0)
	testutil.OK(t, err)
	return there
}
