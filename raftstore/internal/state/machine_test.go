package state

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

func at(stamp uint64) entry.Header { return entry.Header{Stamp: stamp} }

func TestExpiryAndOrder(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1000), addOp("late", 500, "l"), addOp("soon", 100, "s"))
	applyNext(t, m, at(1000), addOp("zero", 0, "z"), addOp("zero", 0, "z"))
	if m.Len() != 2 || get(t, m, "zero") != "" {
		t.Fatalf("got %d sessions, want 2: a session with a TTL of 0 must expire at once", m.Len())
	}
	if _, next := m.Clock(); next != 1100 {
		t.Errorf("the next expires at %d, want 1100", next)
	}
	flush(t, m)
	applyNext(t, m, at(1099))
	if get(t, m, "soon") != "s" {
		t.Error("expired too soon")
	}
	applyNext(t, m, at(1100), addOp("soon", 100, "again"))
	if get(t, m, "soon") != "again" {
		t.Error("not expired when its time was over")
	}
	applyNext(t, m, at(500)) // an older timestamp must not move the log time backwards
	if stamp, _ := m.Clock(); stamp != 1100 {
		t.Errorf("the clock went back to %d", stamp)
	}
	applyNext(t, m, at(1<<40))
	if _, next := m.Clock(); m.Len() != 0 || next != 0 {
		t.Errorf("%d sessions are left, the next expires at %d", m.Len(), next)
	}
}

func TestCapacityKeepsTheLast(t *testing.T) {
	m := newMachine(t, manualFlush)
	order := newGenerator(9).r.Perm(5000)
	for i := 0; i < len(order); i += 50 {
		var ops []entry.Op
		for _, n := range order[i : i+50] {
			ops = append(ops, addOp(fmt.Sprint(n), uint64(1_000_000+n), fmt.Sprint("data ", n)))
		}
		for _, st := range applyNext(t, m, entry.Header{Stamp: 5, Capacity: 1000}, ops...) {
			if st != wire.OK {
				t.Fatal(st)
			}
		}
		if i%1000 == 0 {
			flush(t, m)
		}
	}
	check := func() {
		t.Helper()
		if m.Len() != 1000 {
			t.Fatalf("%d sessions", m.Len())
		}
		for n := range 5000 {
			if want := n >= 4000; have(t, m, fmt.Sprint(n)) != want {
				t.Fatalf("session %d: there is %v", n, !want)
			}
		}
		if get(t, m, "4000") != "data 4000" || get(t, m, "4999") != "data 4999" {
			t.Fatal("wrong data")
		}
	}
	check()
	m = reopen(t, m)
	check()
	applyNext(t, m, entry.Header{Stamp: 5, Capacity: 10})
	if m.Len() != 10 || !have(t, m, "4990") {
		t.Errorf("a lower limit left %d sessions", m.Len())
	}
	applyNext(t, m, at(5), addOp("beyond", 1, "b"))
	if m.Len() != 11 {
		t.Errorf("without a limit there are %d", m.Len())
	}
}

// countFileKeys returns the number of items in m's state file.
func countFileKeys(t testing.TB, m *Machine) (n int) {
	t.Helper()
	err := m.db.View(func(tx *bbolt.Tx) error {
		n = tx.Bucket(sessionsBucket).Stats().KeyN
		return nil
	})
	testutil.OK(t, err)
	return n
}

func TestShortLivedNeverTouchTheFile(t *testing.T) {
	m := newMachine(t, manualFlush)
	for i := range 100 {
		applyNext(t, m, at(1), addOp(fmt.Sprint(i), 1000, "data"))
	}
	for i := range 99 {
		applyNext(t, m, at(1), removeOp(fmt.Sprint(i)))
	}
	set := func() *flushSet {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.takeFlushSet()
	}()
	if len(set.writes) != 1 || len(set.deletes) != 0 {
		t.Errorf("%d writes and %d deletes, want 1 and none", len(set.writes), len(set.deletes))
	}
	if m.backlog.bytes != len("data") {
		t.Errorf("%d bytes are held", m.backlog.bytes)
	}
}

// TestRemovedDuringFlush checks that a session removed while a flush is writing it disappears from reads at once, and
// from the state file with the next flush.
func TestRemovedDuringFlush(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1), addOp("a", 1000, "old"), addOp("b", 1000, "kept"))
	m.flushMu.Lock()
	m.mu.Lock()
	set := m.takeFlushSet()
	m.mu.Unlock()
	applyNext(t, m, at(1), removeOp("a"), addOp("a", 2000, "new"))
	testutil.OK(t, set.commit(m.db, m.path))
	m.mu.Lock()
	m.finishFlush(set)
	m.mu.Unlock()
	m.flushMu.Unlock()

	if get(t, m, "a") != "new" || get(t, m, "b") != "kept" {
		t.Error("wrong data between the flushes")
	}
	if m.backlog.bytes != len("new") {
		t.Errorf("%d bytes are held", m.backlog.bytes)
	}
	// Simulate a crash here. The file must hold the state from before the removal.
	crash := filepath.Join(t.TempDir(), "state.db")
	testutil.CopyFile(t, m.path, crash)
	if c := openAt(t, crash, manualFlush); get(t, c, "a") != "old" {
		t.Error("the file does not hold the state at its applied index")
	}
	flush(t, m)
	if n := countFileKeys(t, m); n != 2 || m.backlog.bytes != 0 {
		t.Errorf("%d records, %d bytes held", n, m.backlog.bytes)
	}
	m = reopen(t, m)
	if get(t, m, "a") != "new" || m.Len() != 2 {
		t.Error("wrong after reopening")
	}
}

// TestHoldBytes checks that Apply waits for the flusher instead of letting unflushed data grow past HoldBytes.
func TestHoldBytes(t *testing.T) {
	o := manualFlush
	o.HoldBytes = 4000
	m := newMachine(t, o)
	for i := range 200 {
		applyNext(t, m, at(1), addOp(fmt.Sprint(i), 1000, string(make([]byte, 1000))))
		m.mu.RLock()
		if m.backlog.bytes > 5000 {
			t.Fatalf("%d bytes are held", m.backlog.bytes)
		}
		m.mu.RUnlock()
	}
	if index, _ := m.Flushed(); index == 0 {
		t.Error("nothing was flushed")
	}
}

// TestFailureEndsWaitingApply checks that an Apply waiting for a flush returns an error when the machine stops.
func TestFailureEndsWaitingApply(t *testing.T) {
	o := manualFlush
	o.HoldBytes = 1
	m := newMachine(t, o)
	m.flushMu.Lock() // simulate a flush that hangs
	applyNext(t, m, at(1), addOp("a", 1000, "data"))
	applied := make(chan error)
	go func() {
		_, err := m.Apply(2, 1, encode(at(1)))
		applied <- err
	}()
	m.mu.Lock()
	m.err = errors.New("disk")
	m.progress.Broadcast()
	m.mu.Unlock()
	if err := <-applied; err == nil {
		t.Error("applied although the machine has failed")
	}
	m.flushMu.Unlock()
}

// TestFlushBytes checks that exceeding FlushBytes triggers a flush each time, without waiting for FlushInterval.
func TestFlushBytes(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		o := manualFlush
		o.FlushBytes = 1000
		m := newMachine(t, o)
		for i := range 5 {
			applyNext(t, m, at(1), addOp(fmt.Sprint(i), 1000, string(make([]byte, 1001))))
			testutil.Eventually(t, "the entry is in the file", func() bool {
				index, _ := m.Flushed()
				applied, _ := m.Applied()
				return index == applied
			})
		}
	})
}

func TestCloseFlushes(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1), addOp("a", 1000, "data"))
	m.Advance(7, 2)
	testutil.OK(t, m.Close())
	testutil.OK(t, m.Close())
	for what, err := range map[string]error{
		"flush":   m.Flush(),
		"apply":   func() error { _, err := m.Apply(9, 2, encode(at(1))); return err }(),
		"get":     func() error { _, _, err := m.Get(Sessions, []byte("a"), 0); return err }(),
		"stream":  func() error { _, _, err := m.Stream(); return err }(),
		"restore": m.Install(m.path),
	} {
		if err == nil {
			t.Errorf("%s works on a closed machine", what)
		}
	}
	m = openAt(t, m.path, manualFlush)
	if index, term := m.Applied(); index != 7 || term != 2 || get(t, m, "a") != "data" {
		t.Errorf("index %d, term %d", index, term)
	}
}

// TestMalformedEntryStops checks that a malformed log entry stops the machine, and that neither it nor any later entry
// reaches the state file.
func TestMalformedEntryStops(t *testing.T) {
	const later = "of a later version"
	for name, change := range map[string]func([]byte) []byte{
		"cut":      func(b []byte) []byte { return b[:len(b)-1] },
		"trailing": func(b []byte) []byte { return append(b, 1) },
		"changed":  func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"cut before it was sealed": func(b []byte) []byte {
			b = b[:len(b)-1]
			entry.PutHeader(b, entry.Header{Stamp: at(1).Stamp, Count: 2})
			return b
		},
		later: func(b []byte) []byte {
			entry.PutHeader(b, entry.Header{Stamp: at(1).Stamp, Count: 2, Version: level.Newest + 1})
			return b
		},
		"empty": func([]byte) []byte { return nil },
	} {
		want := entry.ErrFormat
		if name == later {
			want = level.ErrLater
		}
		t.Run(name, func(t *testing.T) {
			failed := make(chan error, 10)
			m := newMachine(t, Options{FlushInterval: time.Millisecond, Failed: func(err error) { failed <- err }})
			applyNext(t, m, at(1), addOp("a", 1000, "data"))
			flush(t, m)
			bad := change(encode(at(1), addOp("b", 1000, "data"), removeOp("a")))
			if _, err := m.Apply(2, 1, bad); !errors.Is(err, want) {
				t.Fatalf("got %v", err)
			}
			if _, err := m.Apply(3, 1, encode(at(1), addOp("c", 1000, "data"))); err == nil {
				t.Error("the entry after it was applied")
			}
			m.Advance(4, 1)
			if err := <-failed; !errors.Is(err, want) {
				t.Errorf("Failed was called with %v", err)
			}
			m = reopen(t, m)
			if index, _ := m.Applied(); index != 1 || m.Len() != 1 || get(t, m, "a") != "data" {
				t.Errorf("the file holds %d sessions at index %d", m.Len(), index)
			}
		})
	}
}

// TestGetDuringEverything checks that Get returns a value that was current at some point during the call, despite
// concurrent flushes, removals and snapshot installs. It must never return a value removed earlier, or miss a session
// that exists throughout.
func TestGetDuringEverything(t *testing.T) {
	m := newMachine(t, Options{FlushInterval: time.Millisecond})
	applyNext(t, m, at(1), addOp("steady", 1<<31, "steady data"))
	snapshot := snapshotBytes(t, m)
	// added and removed are the values most recently added and removed under the session ID "churn". found counts the
	// successful reads of that ID.
	var added, removed, found atomic.Int64
	var wg sync.WaitGroup
	ended := make(chan struct{})
	for range 3 {
		wg.Go(func() {
			for {
				select {
				case <-ended:
					return
				default:
				}
				data, ok, err := m.Get(Sessions, []byte("steady"), 0)
				if err != nil || !ok || string(data.Bytes) != "steady data" {
					t.Errorf("got %d bytes, %v, %v", len(data.Bytes), ok, err)
					return
				}
				least := removed.Load() + 1
				data, ok, err = m.Get(Sessions, []byte("churn"), 0)
				if ok {
					found.Add(1)
					n, _ := strconv.ParseInt(string(data.Bytes), 10, 64)
					ok = n >= least && n <= added.Load()
				}
				if err != nil || !ok && data.Bytes != nil {
					t.Errorf("got %q, where it had to be %d or later: %v", data.Bytes, least, err)
					return
				}
				m.Flushed()
				m.Clock()
			}
		})
	}
	for range 8 {
		for i := range int64(12) {
			n := added.Add(1)
			applyNext(t, m, at(1), addOp("churn", 1000, fmt.Sprint(n)))
			before := found.Load()
			if i%2 == 0 {
				m.Flush()
			}
			for found.Load() == before && !t.Failed() { // wait until a reader has seen the value, flushed or not
				runtime.Gosched()
			}
			applyNext(t, m, at(1), removeOp("churn"))
			removed.Store(n)
			if i%4 == 0 {
				m.Flush()
			}
		}
		testutil.OK(t, installSnapshot(m, snapshot))
	}
	close(ended)
	wg.Wait()
}

// TestLimitOfBytes checks that the byte limit is enforced, also after a restart, by evicting just enough of the items
// that expire soonest.
func TestLimitOfBytes(t *testing.T) {
	m := newMachine(t, manualFlush)
	h := entry.Header{Stamp: 1, Bytes: 1000}
	var ops []entry.Op
	for i := range 100 {
		ops = append(ops, addOp(fmt.Sprintf("%02d", i), 1000+uint64(i), "12345678"))
	}
	applyNext(t, m, h, ops...)
	if m.Len() != 100 || m.Bytes() != 1000 {
		t.Fatalf("%d sessions, %d bytes", m.Len(), m.Bytes())
	}
	flush(t, m)
	m = reopen(t, m)
	if m.Bytes() != 1000 {
		t.Fatalf("opened again: %d bytes", m.Bytes())
	}
	applyNext(t, m, h, addOp("x", 5000, strings.Repeat("x", 399)))
	if m.Len() != 61 || m.Bytes() != 1000 || get(t, m, "39") != "" || get(t, m, "40") == "" {
		t.Errorf("with a large one: %d sessions, %d bytes", m.Len(), m.Bytes())
	}
	applyNext(t, m, entry.Header{Stamp: 1, Bytes: 450})
	if m.Len() != 6 || m.Bytes() != 450 {
		t.Errorf("with a lower limit: %d sessions, %d bytes", m.Len(), m.Bytes())
	}
}

// TestSessionsGoBeforeRecords checks that all TLS sessions are evicted before any record (a Redis or memcached key),
// because a record may be a lock that a client relies on. Records are then evicted in expiry order.
func TestSessionsGoBeforeRecords(t *testing.T) {
	m := newMachine(t, manualFlush)
	h := entry.Header{Stamp: 1000, Capacity: 3}
	lock := func(key string, timeout uint64) entry.Op {
		return entry.Op{Kind: entry.Store, Identity: identity(), ID: []byte(key), Timeout: timeout,
			If: wire.Condition{If: wire.IfAbsent}}
	}
	applyNext(t, m, h, addOp("a", 3_600_000, "x"), addOp("b", 3_600_000, "x"), addOp("c", 3_600_000, "x"))
	for _, want := range []wire.Status{wire.OK, wire.MatchingSession} {
		if got := applyNext(t, m, h, lock("lock", 30_000)); got[0] != want {
			t.Errorf("the lock is taken: %v, want %v", got[0], want)
		}
	}
	applyNext(t, m, h, lock("for ever", 0), lock("long", 60_000))
	got := applyNext(t, m, h, addOp("late", 3_600_000, "x"))
	if got[0] != wire.OK || m.Len() != 3 || have(t, m, "late") {
		t.Errorf("adding a session to a store full of records: got %v and %d items", got[0], m.Len())
	}
	// A record that would be evicted at once must be refused, not acknowledged.
	if got := applyNext(t, m, h, lock("late", 10_000)); got[0] != NotKept || m.Len() != 3 {
		t.Errorf("storing a record that would be evicted first: got %v and %d items", got[0], m.Len())
	}
	for _, first := range []string{"lock", "long"} {
		applyNext(t, m, h, lock("instead of "+first, 0))
		if _, there, _ := m.Have(Records, []byte(first), 0); there || m.Len() != 3 {
			t.Errorf("%q is there %v, among %d", first, there, m.Len())
		}
	}
}

// TestRefusedRecordEvictsNothing checks that a write refused for lack of capacity evicts nothing and keeps the record
// that it would have overwritten.
func TestRefusedRecordEvictsNothing(t *testing.T) {
	m := newMachine(t, manualFlush)
	h := entry.Header{Stamp: 1000, Bytes: 1000}
	store := func(key string, size int, timeout uint64) entry.Op {
		return entry.Op{Kind: entry.Store, Identity: identity(), ID: []byte(key), Data: make([]byte, size-len(key)),
			Timeout: timeout}
	}
	applyNext(t, m, h, store("login", 900, 0), store("lock", 20, 30_000), addOp("session", 5000, "data"))
	for _, op := range []entry.Op{
		store("page", 200, 60_000),
		store("lock", 120, 60_000), // overwrites "lock" with a larger value
		store("never fits", 1001, 0),
		store("expires earlier", 101, 10_000),
	} {
		if got := applyNext(t, m, h, op); got[0] != NotKept || m.Len() != 3 || m.Bytes() != 931 {
			t.Errorf("%s: %v, %d items of %d bytes are there", op.ID, got[0], m.Len(), m.Bytes())
		}
	}
	// These writes must succeed: overwriting the old value and evicting items that expire earlier frees enough space.
	for _, op := range []entry.Op{store("lock", 100, 30_000), store("page", 100, 60_000)} {
		if got := applyNext(t, m, h, op); got[0] != wire.OK || m.Bytes() != 1000 {
			t.Errorf("%s: %v, %d bytes are there", op.ID, got[0], m.Bytes())
		}
	}
}

// TestLimitMuchLower checks that after the item limit is lowered sharply, the excess is evicted over several log
// entries instead of in one.
func TestLimitMuchLower(t *testing.T) {
	m := newMachine(t, manualFlush)
	const n, limit = 3 * maxDropsPerEntry, 10
	var ops []entry.Op
	for i := range n {
		ops = append(ops, addOp(fmt.Sprint(i), 1_000_000+uint64(i), "data"))
	}
	applyNext(t, m, entry.Header{Stamp: 1}, ops...)
	lower := entry.Header{Stamp: 1, Capacity: limit}
	applyNext(t, m, lower)
	if got := m.Len(); got != n-maxDropsPerEntry {
		t.Errorf("the first entry leaves %d of %d", got, n)
	}
	before := m.Len()
	if got := applyNext(t, m, lower, addOp("new", 2_000_000, "data")); got[0] != wire.OK || get(t, m, "new") != "data" {
		t.Errorf("to add one meanwhile: %v", got)
	}
	if got := m.Len(); got >= before {
		t.Errorf("with one more added there are %d, after %d", got, before)
	}
	for m.Len() > limit {
		before = m.Len()
		if applyNext(t, m, lower); m.Len() >= before {
			t.Fatalf("another entry leaves %d of %d", m.Len(), before)
		}
	}
	if m.Len() != limit || get(t, m, "new") != "data" ||
		get(t, m, fmt.Sprint(n-1)) != "data" || have(t, m, fmt.Sprint(n-limit)) {
		t.Errorf("%d sessions are left, want only the sessions that expire last", m.Len())
	}
}

// TestManyExpireAtOnce checks that a mass expiry is spread over several log entries, and that expired sessions are
// invisible before they are removed.
func TestManyExpireAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	m := openAt(t, path, manualFlush)
	const n = 2*maxDropsPerEntry + 10
	var ops []entry.Op
	for i := range n {
		ops = append(ops, addOp(fmt.Sprint(i), 1000+uint64(i%10), "old"))
	}
	ops = append(ops, addOp("later", 100_000, "there"))
	applyNext(t, m, entry.Header{Stamp: 1}, ops...)
	flush(t, m)
	last := fmt.Sprint(n - 1) // one of the last sessions to expire
	got := applyNext(t, m, entry.Header{Stamp: 5000}, removeOp(last), addOp(last, 50_000, "new"))
	if got[0] != wire.NotOK || got[1] != wire.OK {
		t.Errorf("to remove and add what has expired: %v", got)
	}
	if m.Len() < maxDropsPerEntry || m.Len() > n-maxDropsPerEntry+2 {
		t.Errorf("after one entry there are %d", m.Len())
	}
	flush(t, m)
	m.Close()
	m = openAt(t, path, manualFlush) // reopen the state file, which still holds some expired sessions
	again := fmt.Sprint(n - 11)
	if get(t, m, again) != "" || have(t, m, again) || get(t, m, last) != "new" || get(t, m, "later") != "there" {
		t.Error("an expired session is visible, or a live session is missing")
	}
	for i := range 2 {
		if _, next := m.Clock(); next > 5000 {
			t.Errorf("after %d entries more none is due", i)
		}
		applyNext(t, m, entry.Header{Stamp: 5000})
	}
	flush(t, m)
	if m.Len() != 2 || get(t, m, last) != "new" || get(t, m, "later") != "there" {
		t.Errorf("in the end there are %d", m.Len())
	}
}

// TestReadAtATime checks that a read judges expiry by the later of the log time and its now argument, and that the read
// does not change the state.
func TestReadAtATime(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1000), addOp("a", 100, "data"))
	for _, flushed := range []bool{false, true} {
		for now, want := range map[uint64]bool{0: true, 1000: true, 1099: true, 1100: false, 1 << 60: false} {
			data, there, err := m.Get(Sessions, []byte("a"), now)
			_, has, err2 := m.Have(Sessions, []byte("a"), now)
			if err != nil || err2 != nil || there != want || has != want || want != (string(data.Bytes) == "data") {
				t.Errorf("at %d, flushed %v: get %v, %v, have %v, %v; want %v",
					now, flushed, there, err, has, err2, want)
			}
		}
		flush(t, m)
	}
	applyNext(t, m, at(1100))
	if have(t, m, "a") {
		t.Error("the session is still visible at its expiry time")
	}
}

// TestDroppedAreCounted checks that Options.Dropped reports expired and evicted items separately, and does not count
// explicit removals.
func TestDroppedAreCounted(t *testing.T) {
	var expired, evicted, records int
	o := manualFlush
	o.Dropped = func(e, p, r int) { expired, evicted, records = expired+e, evicted+p, records+r }
	m := openAt(t, filepath.Join(t.TempDir(), "state.db"), o)
	is := func(e, p int) {
		t.Helper()
		if expired != e || evicted != p {
			t.Errorf("got %d expired and %d evicted, want %d and %d", expired, evicted, e, p)
		}
	}
	applyNext(t, m, entry.Header{Stamp: 1000, Capacity: 2}, addOp("a", 1000, "x"), addOp("b", 5000, "x"))
	is(0, 0)
	applyNext(t, m, entry.Header{Stamp: 1000, Capacity: 2}, addOp("c", 5000, "x"))
	is(0, 1)
	applyNext(t, m, entry.Header{Stamp: 1000, Capacity: 2}, removeOp("b"))
	is(0, 1)
	applyNext(t, m, entry.Header{Stamp: 6000, Capacity: 2}, addOp("d", 5000, "x"))
	is(1, 1)
	applyNext(t, m, entry.Header{Stamp: 20000, Capacity: 2})
	is(2, 1)
	none := wire.Condition{}
	applyNext(t, m, entry.Header{Stamp: 20000, Capacity: 2}, addOp("e", 5000, "x"),
		storeOp("f", none), storeOp("g", none))
	is(2, 2)
	if records != 0 {
		t.Errorf("a session was counted as %d records", records)
	}
	applyNext(t, m, entry.Header{Stamp: 20000, Capacity: 2}, storeOp("h", none))
	is(2, 3)
	if records != 1 {
		t.Errorf("got %d evicted records, want 1", records)
	}
}
