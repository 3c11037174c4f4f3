package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// A model is a naive reference implementation of the state machine.
type model struct {
	stamp, seq     uint64
	clock          uint64 // client session clock, in milliseconds
	forgotten      int    // number of client sessions that have expired
	unknown        int    // number of operations from unknown client sessions
	sessions       map[string]modelSession
	clientSessions map[uint64]*modelClientSession

	restore  string // ID of the restore in progress
	lastSeen uint64 // lastSeen is the log time at which the restore in progress last delivered items.
	count    uint64 // number of items that the restore has staged, including expired ones
	staged   map[string]modelSession
	replaced int // number of times all sessions were replaced
	together int // number of operations that stored several records
}

type modelSession struct {
	expiry, seq uint64
	data        []byte
	flags       uint32
	kind        wire.Type
}

// nameOf returns an item's key in model.sessions. Records get the prefix recordTitle, which no session ID in these
// tests has.
func nameOf(in Space, id []byte) string {
	if in == Sessions {
		return string(id)
	}
	return recordTitle + string(rune('0'+in.DB())) + string(id)
}

const recordTitle = "record "

// parseName is the inverse of nameOf.
func parseName(name string) (in Space, id []byte) {
	key, record := strings.CutPrefix(name, recordTitle)
	if !record {
		return Sessions, []byte(name)
	}
	return Database(key[0] - '0'), []byte(key[1:])
}

type modelClientSession struct {
	low, lastSeen uint64
	results       map[uint64]entry.Result
}

func newModel() *model {
	return &model{sessions: map[string]modelSession{}, clientSessions: map[uint64]*modelClientSession{}}
}

func (m *model) apply(h entry.Header, ops []entry.Op) (results []entry.Result) {
	if h.Stamp > m.stamp {
		m.clock += min(h.Stamp-m.stamp, 5000)
		m.stamp = h.Stamp
	}
	for id, s := range m.sessions {
		if s.expiry <= m.stamp {
			delete(m.sessions, id)
		}
	}
	for id, o := range m.clientSessions {
		if o.lastSeen+10*60*1000 < m.clock {
			delete(m.clientSessions, id)
			m.forgotten++
		}
	}
	if m.stamp >= m.lastSeen+2*60*1000 {
		m.restore = ""
	}
	m.evict(h)
	for _, op := range ops {
		results = append(results, m.op(op, h))
	}
	return results
}

func (m *model) op(op entry.Op, h entry.Header) entry.Result {
	is := func(s wire.Status) entry.Result { return entry.Result{Status: s} }
	o := m.clientSessions[op.Origin]
	switch {
	case op.Kind == entry.Session && o == nil:
		m.clientSessions[op.Origin] = &modelClientSession{low: 1, lastSeen: m.clock, results: map[uint64]entry.Result{}}
		return is(wire.OK)
	case op.Kind == entry.Session:
		return is(wire.NotOK)
	case o == nil:
		m.unknown++
		return is(wire.Disconnected)
	}
	o.lastSeen, o.low = m.clock, max(o.low, op.Low)
	if op.Counter < o.low {
		return is(wire.Disconnected)
	}
	if r, ok := o.results[op.Counter]; ok {
		return r
	}
	var r entry.Result
	switch op.Kind {
	case entry.Stage:
		r.Status = m.stage(op)
	case entry.Replace:
		r.Status = m.replace(op)
		if r.Status == wire.OK {
			r.Version = uint64(len(m.sessions))
		}
	case entry.ClearRecords, entry.ClearSessions:
		in := Sessions
		if op.Kind == entry.ClearRecords {
			in = Records
		} else {
			m.restore = ""
			m.replaced++
		}
		r.Version = m.empty(in)
	case entry.Change:
		r = m.changeAll(op, h)
	default:
		r = m.change(op, h)
	}
	o.results[op.Counter] = r
	return r
}

func (m *model) empty(in Space) (dropped uint64) {
	before := len(m.sessions)
	maps.DeleteFunc(m.sessions, func(name string, _ modelSession) bool {
		of, _ := parseName(name)
		return of == in
	})
	return uint64(before - len(m.sessions))
}

func (m *model) changeAll(op entry.Op, h entry.Header) (r entry.Result) {
	var parts []entry.Part
	for b := op.Data; len(b) > 0; {
		p, rest, _ := entry.NextPart(b)
		parts, b = append(parts, p), rest
		name := nameOf(Database(p.DB), p.Key)
		old, found := m.sessions[name]
		if found && old.expiry <= m.stamp {
			delete(m.sessions, name)
			found = false
		}
		if !found && p.If.If > wire.IfAbsent || found && p.If.Check(old.seq) != nil {
			return entry.Result{Status: wire.OtherVersion}
		}
	}
	before, seq := maps.Clone(m.sessions), m.seq
	var stored []string
	for _, p := range parts {
		name := nameOf(Database(p.DB), p.Key)
		old, found := m.sessions[name]
		switch {
		case p.Do == wire.DoEmpty:
			r.Version += m.empty(Database(p.DB))
		case p.Do == wire.DoErase:
			delete(m.sessions, name)
		case p.Do == wire.DoStore && p.Reseal && found:
			old.data = bytes.Clone(p.Value)
			m.sessions[name], r.Version = old, old.seq
		case p.Do == wire.DoStore:
			m.seq = max(m.seq, m.stamp*versionsPerMs) + 1
			expiry := m.stamp + uint64(p.Timeout/time.Millisecond)
			next := modelSession{expiry, m.seq, bytes.Clone(p.Value), p.Flags, p.Type}
			if p.Timeout == 0 {
				next.expiry = 1<<64 - 1
			}
			if p.KeepExpiry && found {
				next.expiry = old.expiry
			}
			m.sessions[name], r.Version = next, m.seq
			stored = append(stored, name)
		}
	}
	if len(stored) > 0 {
		m.evict(h)
	}
	for _, name := range stored {
		if _, there := m.sessions[name]; !there {
			m.sessions, m.seq = before, seq
			return entry.Result{Status: NotKept}
		}
	}
	m.together += min(len(stored), 2) / 2
	return r
}

func (m *model) change(op entry.Op, h entry.Header) (r entry.Result) {
	record, in := op.Kind == entry.Store || op.Kind == entry.Erase, Sessions
	if record {
		in = Records
	}
	name := nameOf(in, op.ID)
	old, found := m.sessions[name]
	if found && old.expiry <= m.stamp { // a restore can bring in an item that has already expired
		delete(m.sessions, name)
		found = false
	}
	switch {
	case op.Kind == entry.Add && found, op.If.If == wire.IfAbsent && found:
		r.Status = wire.MatchingSession
	case op.Kind != entry.Add && !found && (op.Kind != entry.Store || op.If.If > wire.IfAbsent):
		r.Status = wire.NotOK
	case op.If.If == wire.IfVersion && op.If.Version != old.seq:
		r.Status = wire.OtherVersion
	case op.Kind == entry.Remove || op.Kind == entry.Erase:
		delete(m.sessions, name)
	case op.Reseal && found:
		old.data = bytes.Clone(op.Data)
		m.sessions[name], r.Version = old, old.seq
	default:
		before, seq := maps.Clone(m.sessions), m.seq
		if record {
			m.seq = max(m.seq, m.stamp*versionsPerMs)
		}
		m.seq++
		delete(m.sessions, name)
		if record {
			r.Version = m.seq
		}
		next := modelSession{m.stamp + op.Timeout, m.seq, bytes.Clone(op.Data), op.Flags, 0}
		if record && op.Timeout == 0 {
			next.expiry = 1<<64 - 1
		}
		if op.Keep && found {
			next.expiry = old.expiry
		}
		if next.expiry > m.stamp {
			m.sessions[name] = next
		}
		m.evict(h)
		if _, there := m.sessions[name]; record && !there && next.expiry > m.stamp {
			m.sessions, m.seq, r = before, seq, entry.Result{Status: NotKept}
		}
	}
	return r
}

func (m *model) stage(op entry.Op) wire.Status {
	if len(op.Data) == 0 {
		m.restore, m.lastSeen, m.count, m.staged = string(op.ID), m.stamp, 0, map[string]modelSession{}
		return wire.OK
	}
	if m.restore != string(op.ID) {
		return wire.NotOK
	}
	m.lastSeen = m.stamp
	var r backup.Record
	for b := op.Data; len(b) > 0; {
		b, _ = r.Next(b)
		m.count++
		in := Sessions
		if r.State {
			in, m.seq = Database(r.DB), max(m.seq, m.stamp*versionsPerMs)
		}
		if r.Expiry > m.stamp {
			m.seq++
			m.staged[nameOf(in, r.ID)] = modelSession{r.Expiry, m.seq, r.Data, r.Flags, r.Type}
		}
	}
	return wire.OK
}

func (m *model) replace(op entry.Op) wire.Status {
	count, discard := entry.ParseReplace(op.Data)
	switch {
	case m.restore != string(op.ID):
		return wire.NotOK
	case m.count != count:
		m.restore = ""
		return wire.NotOK
	case !discard:
		for _, s := range m.sessions {
			if s.expiry > m.stamp {
				return Occupied
			}
		}
	}
	m.sessions, m.restore = m.staged, ""
	m.replaced++
	return wire.OK
}

// size returns the total size of all IDs and data.
func (m *model) size() (n uint64) {
	for name, s := range m.sessions {
		_, id := parseName(name)
		n += uint64(len(id) + len(s.data))
	}
	return n
}

func (m *model) evict(h entry.Header) {
	for h.Capacity > 0 && uint64(len(m.sessions)) > h.Capacity || h.Bytes > 0 && m.size() > h.Bytes {
		first := slices.MinFunc(slices.Collect(maps.Keys(m.sessions)), func(a, b string) int {
			x, y := m.sessions[a], m.sessions[b]
			return cmp.Or(m.worth(a)-m.worth(b), cmp.Compare(x.expiry, y.expiry), cmp.Compare(x.seq, y.seq))
		})
		delete(m.sessions, first)
	}
}

// worth ranks an item for eviction, lowest first: 0 if it has expired, 1 for a session, and 2 for a record.
func (m *model) worth(name string) int {
	switch {
	case m.sessions[name].expiry <= m.stamp:
		return 0
	case strings.HasPrefix(name, recordTitle):
		return 2
	}
	return 1
}

func (m *model) check(t testing.TB, real *Machine) {
	t.Helper()
	if real.Len() != len(m.sessions) {
		t.Fatalf("%d sessions, want %d", real.Len(), len(m.sessions))
	}
	if real.Bytes() != m.size() {
		t.Fatalf("%d bytes, want %d", real.Bytes(), m.size())
	}
	for name, s := range m.sessions {
		if s.expiry <= m.stamp { // The item has expired, so reads must not be compared. A later log entry removes it.
			continue
		}
		in, id := parseName(name)
		got, ok, err := real.Get(in, id, 0)
		if err != nil || !ok || !bytes.Equal(got.Bytes, s.data) || got.Flags != s.flags || got.Version != s.seq ||
			got.Type != s.kind {
			t.Fatalf("%q: there %v, %+v, %v, want %+v", name, ok, got, err, s)
		}
		if about, ok, err := real.Have(in, id, 0); !ok || err != nil || about.Version != s.seq {
			t.Fatalf("%q: there %v, %+v, %v", name, ok, about, err)
		}
	}
}

// TestAgainstModel checks that thousands of random operations give the same results as the reference model, with
// flushes and crashes at random points.
func TestAgainstModel(t *testing.T) {
	for seed := range uint64(testutil.Times(1, 10)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			g, want := newGenerator(seed), newModel()
			m := newMachine(t, manualFlush)
			var log [][]byte
			outOfLine := 0
			for i := range 2200 {
				if i == 1500 {
					g.useOutOfLine(t)
				}
				h, ops := g.entry()
				log = append(log, encode(h, ops...))
				index := uint64(len(log))
				got, err := m.Apply(index, 1, log[index-1])
				testutil.OK(t, err)
				for _, r := range got {
					g.stored = max(g.stored, r.Version)
				}
				if w := want.apply(h, ops); !slices.Equal(got, w) {
					t.Fatalf("seed %d, entry %d: results %v, want %v", seed, index, got, w)
				}
				if again, err := m.Apply(index, 1, log[index-1]); err != nil || again != nil {
					t.Fatalf("seed %d: entry %d was applied twice: %v, %v", seed, index, again, err)
				}
				if g.r.IntN(60) == 0 {
					m.sweep()
					flush(t, m)
					outOfLine += countOutOfLine(t, m.db)
				}
				if g.r.IntN(150) == 0 {
					m = crash(t, m, log) // simulate a crash, which sometimes directly follows a flush
				}
				if i%50 == 0 {
					want.check(t, m)
				}
			}
			want.check(t, m)
			if outOfLine == 0 {
				t.Errorf("seed %d: no value was stored out of line", seed)
			}
			if want.forgotten == 0 {
				t.Errorf("seed %d: no client session was ever forgotten", seed)
			}
			if want.unknown == 0 {
				t.Errorf("seed %d: no request came from an unknown client session", seed)
			}
			if want.together < 10 {
				t.Errorf("seed %d: several records were changed together %d times only", seed, want.together)
			}
			if want.replaced < 10 {
				t.Errorf("seed %d: all sessions were replaced %d times only", seed, want.replaced)
			}
		})
	}
}

// TestDeterminism checks that two machines that apply the same entries have identical state, including recorded
// results, even if one often flushes and crashes and the other never does.
func TestDeterminism(t *testing.T) {
	const seed = 42
	g := newGenerator(seed)
	calm, busy := newMachine(t, manualFlush), newMachine(t, manualFlush)
	var log [][]byte
	for i := range 1000 {
		if i == 700 {
			g.useOutOfLine(t)
		}
		h, ops := g.entry()
		log = append(log, encode(h, ops...))
		index := uint64(len(log))
		a, err := calm.Apply(index, 1, log[index-1])
		testutil.OK(t, err)
		b, err := busy.Apply(index, 1, log[index-1])
		testutil.OK(t, err)
		if !slices.Equal(a, b) {
			t.Fatalf("seed %d, entry %d: %v here, %v there", seed, index, a, b)
		}
		if g.r.IntN(60) == 0 {
			busy.sweep()
			flush(t, busy)
		}
		if g.r.IntN(60) == 0 {
			busy = crash(t, busy, log)
			if a, b := dump(t, calm), dump(t, busy); a != b {
				t.Fatalf("seed %d, entry %d: the two differ\n%.2000s\n%.2000s", seed, index, a, b)
			}
		}
	}
	if a, b := dump(t, calm), dump(t, busy); a != b {
		t.Fatalf("seed %d: the two differ\n%.2000s\n%.2000s", seed, a, b)
	}
}
