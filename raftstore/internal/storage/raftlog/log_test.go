package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A slowLog is an in-memory log whose writes can be blocked or made to fail.
type slowLog struct {
	memoryLog
	mu     sync.Mutex
	turn   chan struct{} // turn is a semaphore that each write must acquire. slowLog.hang holds it to block writes.
	err    error
	writes int
}

func newSlowLog() *slowLog { return &slowLog{memoryLog: newMemoryLog(), turn: make(chan struct{}, 1)} }

// hang blocks writes until resume is called.
func (d *slowLog) hang() (resume func()) {
	d.turn <- struct{}{}
	return sync.OnceFunc(func() { <-d.turn })
}

func (d *slowLog) StoreLog(e *raft.Log) error { return d.StoreLogs([]*raft.Log{e}) }

func (d *slowLog) StoreLogs(es []*raft.Log) error {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes++
	if d.err != nil {
		return d.err
	}
	return d.memoryLog.StoreLogs(es)
}

func (d *slowLog) has(index uint64) bool {
	var e raft.Log
	return d.GetLog(index, &e) == nil
}

func always() bool { return true }
func never() bool  { return false }

func startLog(t *testing.T, d *slowLog, mayBeUnsynced func() bool) *Log {
	t.Helper()
	l := openWithFiles(t, d, Options{})
	l.Started(mayBeUnsynced)
	return l
}

func entries(from, to uint64) (es []*raft.Log) {
	for i := from; i <= to; i++ {
		es = append(es, &raft.Log{Index: i, Term: 1, Data: fmt.Appendf(nil, "entry %d", i)})
	}
	return es
}

// checkEntries checks that l contains exactly the entries with indexes from through to, whether or not they are on disk
// yet.
func checkEntries(t *testing.T, l *Log, from, to uint64) {
	t.Helper()
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err, err2); err != nil || first != from || last != to {
		t.Errorf("got entries %d to %d, want %d to %d (%v)", first, last, from, to, err)
	}
	for i := from; i <= to; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || e.Index != i || string(e.Data) != fmt.Sprintf("entry %d", i) {
			t.Errorf("entry %d is %q, %v", i, e.Data, err)
		}
	}
	if err := l.GetLog(to+1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("entry %d: %v", to+1, err)
	}
}

// TestGetLogPreservesSharedBytes checks that reusing a raft.Log for a second GetLog does not modify the first entry's
// bytes, which are shared with the cache.
func TestGetLogPreservesSharedBytes(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	testutil.OK(t, errors.Join(l.StoreLogs(entries(1, 1)), l.drain()))
	l.cache = nil
	resume := d.hang()
	defer resume()
	testutil.OK(t, l.StoreLogs(entries(2, 3)))
	var e raft.Log
	for _, i := range []uint64{2, 1, 3, 1} {
		testutil.OK(t, l.GetLog(i, &e))
	}
	checkEntries(t, l, 1, 3)
}

func TestUnsyncedEntries(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	resume := d.hang()
	for i := uint64(1); i <= 5; i++ {
		testutil.OK(t, l.StoreLogs(entries(2*i-1, 2*i)))
	}
	checkEntries(t, l, 1, 10)
	if d.has(1) {
		t.Fatal("entry 1 reached the disk while writes were blocked")
	}
	waited := make(chan error, 1)
	go func() { waited <- l.WaitDurable(4) }()
	resume()
	if err := <-waited; err != nil || !d.has(4) {
		t.Errorf("after WaitDurable(4): on disk = %v, error %v; want true, nil", d.has(4), err)
	}
	if err := l.drain(); err != nil || !d.has(10) {
		t.Errorf("after drain: last entry on disk = %v, error %v; want true, nil", d.has(10), err)
	}
	checkEntries(t, l, 1, 10)
	// Entries that arrived while the disk was blocked must have been written in one batch.
	if d.writes > 2 {
		t.Errorf("got %d disk writes, want at most 2", d.writes)
	}
}

// TestSyncedEntries checks that StoreLogs waits for the disk when write-behind is not allowed, and always for a
// membership change.
func TestSyncedEntries(t *testing.T) {
	d := newSlowLog()
	if err := startLog(t, d, never).StoreLogs(entries(1, 3)); err != nil || !d.has(3) {
		t.Errorf("StoreLogs without write-behind: on disk = %v, error %v; want true, nil", d.has(3), err)
	}

	d = newSlowLog()
	l := startLog(t, d, always)
	resume := d.hang()
	testutil.OK(t, l.StoreLogs(entries(1, 3)))
	stored := make(chan error, 1)
	go func() {
		stored <- l.StoreLog(&raft.Log{Index: 4, Type: raft.LogConfiguration, Data: votersEntry("n1")})
	}()
	resume()
	if err := <-stored; err != nil || !d.has(3) || !d.has(4) {
		t.Errorf("membership change: on disk = %v, previous entry on disk = %v, error %v", d.has(4), d.has(3),
			err)
	}
	if last, err := l.LastIndex(); err != nil || last != 4 {
		t.Errorf("LastIndex = %d, %v; want 4", last, err)
	}
}

func TestDeleteRange(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	testutil.OK(t, errors.Join(l.StoreLogs(entries(1, 10)), l.drain()))
	resume := d.hang()
	testutil.OK(t, l.StoreLogs(entries(11, 20)))
	testutil.OK(t, l.DeleteRange(1, 5))
	checkEntries(t, l, 6, 20)
	deleted := make(chan error, 1)
	go func() { deleted <- l.DeleteRange(15, 20) }()
	resume()
	testutil.OK(t, <-deleted)
	checkEntries(t, l, 6, 14)
	testutil.OK(t, errors.Join(l.StoreLogs(entries(15, 16)), l.drain()))
	checkEntries(t, l, 6, 16)
}

func TestFailedWrite(t *testing.T) {
	d := newSlowLog()
	d.err = errors.New("no space left")
	l := startLog(t, d, always)
	testutil.OK(t, l.StoreLogs(entries(1, 1)))
	if err := l.WaitDurable(1); !errors.Is(err, d.err) {
		t.Errorf("WaitDurable = %v, want the write error", err)
	}
	for name, err := range map[string]error{
		"store":       l.StoreLogs(entries(2, 2)),
		"drain":       l.drain(),
		"delete":      l.DeleteRange(1, 1),
		"other entry": l.WaitDurable(0),
	} {
		if !errors.Is(err, d.err) {
			t.Errorf("%s after a failed write: got %v, want the write error", name, err)
		}
	}
}

// TestClose checks that Close flushes the unsynced entries and makes a blocked WaitDurable return ErrClosed.
func TestClose(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	resume := d.hang()
	testutil.OK(t, l.StoreLogs(entries(1, 3)))
	waited, closed := make(chan error, 1), make(chan error, 1)
	go func() { waited <- l.WaitDurable(3) }()
	go func() { closed <- l.Close() }()
	if err := <-waited; !errors.Is(err, ErrClosed) {
		t.Errorf("WaitDurable during Close = %v, want ErrClosed", err)
	}
	resume()
	if err := <-closed; err != nil || !d.has(3) {
		t.Errorf("after Close: last entry on disk = %v, error %v; want true, nil", d.has(3), err)
	}
	l.Close()
}

func TestBoundOfUnsyncedEntries(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	resume := d.hang()
	testutil.OK(t, l.StoreLogs(entries(1, maxUnsynced)))
	stored := make(chan error, 1)
	go func() { stored <- l.StoreLogs(entries(maxUnsynced+1, maxUnsynced+1)) }()
	resume()
	if err := <-stored; err != nil || !d.has(1) {
		t.Errorf("StoreLogs beyond maxUnsynced: older entries on disk = %v, error %v; want true, nil", d.has(1), err)
	}
}

// TestLargeEntriesInMemory checks that large entries stay cached until they are on disk, and that the cache then
// shrinks to maxCachedBytes.
func TestLargeEntriesInMemory(t *testing.T) {
	d := newSlowLog()
	l := startLog(t, d, always)
	resume := d.hang()
	inMemory := func() (n int) {
		for i := range uint64(20) {
			if l.inMemory(i+1) != nil {
				n++
			}
		}
		return n
	}
	for _, e := range entries(1, 20) {
		e.Data = make([]byte, maxCachedBytes/4)
		testutil.OK(t, l.StoreLog(e))
	}
	if n := inMemory(); n != 20 {
		t.Errorf("%d entries are cached, want all 20 unsynced entries", n)
	}
	resume()
	testutil.OK(t, l.drain())
	if n := inMemory(); n != 4 {
		t.Errorf("%d entries are in memory, want 4", n)
	}
}

func TestCacheShrinksWithTheSpareMemory(t *testing.T) {
	for spare, want := range map[int64]int{-1: 2, 5 << 20: 5, 1 << 30: 8} {
		l := openWithFiles(t, newMemoryLog(), Options{SpareMemory: func() int64 { return spare }})
		for _, e := range entries(1, 10) {
			e.Data = make([]byte, 1<<20)
			testutil.OK(t, l.StoreLog(e))
		}
		if got := len(l.cache); got != want {
			t.Errorf("with %d spare bytes, %d entries are cached, want %d", spare, got, want)
		}
	}
}

// TestNewestEntries checks the entry cache by applying random appends and deletions, and comparing the Log with an
// uncached reference log.
func TestNewestEntries(t *testing.T) {
	for seed := range uint64(testutil.Times(2, 20)) {
		r := rand.New(rand.NewPCG(seed, seed))
		want, term := newMemoryLog(), uint64(0)
		l := openWithFiles(t, newMemoryLog(), Options{})
		l.Started(func() bool { return r.IntN(4) > 0 })
		for range 200 {
			first, _ := want.FirstIndex()
			last, _ := want.LastIndex()
			term++
			switch k := r.IntN(10); {
			case k == 0 && last > first: // delete the oldest entries, as after a snapshot
				to := first + r.Uint64N(last-first)
				for want.GetLog(to+1, new(raft.Log)) != nil {
					to++ // skip gaps, which would make raft.InmemStore report a wrong first index
				}
				testutil.OK(t, errors.Join(want.DeleteRange(first, to), l.DeleteRange(first, to)))
			case k == 1 && last > first: // delete the newest entries, as after a conflict with a new leader
				from := last - r.Uint64N(min(last-first, 20))
				testutil.OK(t, errors.Join(want.DeleteRange(from, last), l.DeleteRange(from, last)))
			case k == 2 && last > first+20: // delete entries in the middle, which Raft never does
				testutil.OK(t, errors.Join(want.DeleteRange(last-10, last-5), l.DeleteRange(last-10, last-5)))
			case k == 3 && last > 0: // leave a gap in the indexes, as a received snapshot does
				last += 1 + r.Uint64N(200)
				fallthrough
			default:
				var es []*raft.Log
				for i := range 1 + r.Uint64N(50) {
					es = append(es, &raft.Log{Index: last + 1 + i, Term: term})
				}
				testutil.OK(t, errors.Join(want.StoreLogs(es), l.StoreLogs(es)))
			}
			sameEntries(t, l, want)
		}
	}
}

func sameEntries(t *testing.T, l *Log, want memoryLog) {
	t.Helper()
	a, _ := want.FirstIndex()
	b, _ := want.LastIndex()
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err, err2); err != nil || first != a || last != b {
		t.Fatalf("got entries %d to %d, want %d to %d (%v)", first, last, a, b, err)
	}
	for i := max(first, 1) - 1; i <= last+1; i++ {
		var got, e raft.Log
		err, err2 := l.GetLog(i, &got), want.GetLog(i, &e)
		if err != err2 || got.Index != e.Index || got.Term != e.Term {
			t.Fatalf("entry %d has term %d, want %d (%v, %v)", i, got.Term, e.Term, err, err2)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.cache); n > max(maxCachedEntries, l.numUnsynced) {
		t.Fatalf("cache is too large: %d entries, %d of them unsynced", n, l.numUnsynced)
	}
}
