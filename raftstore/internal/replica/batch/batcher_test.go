package batch

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A gatedProposer is a fake Proposer that commits entries in order, each when the test releases it. Every operation
// succeeds.
type gatedProposer struct {
	entered chan []byte   // receives each entry when it is next to commit
	release chan struct{} // each receive lets one entry commit; if nil, entries commit immediately
	stopped chan struct{}

	mu   sync.Mutex
	last <-chan struct{} // closed when the most recently proposed entry has completed
}

func newGatedProposer(entries int) *gatedProposer {
	return &gatedProposer{entered: make(chan []byte, entries), stopped: make(chan struct{})}
}

// Propose implements Proposer.
func (g *gatedProposer) Propose(data []byte, _ ...[]byte) func() ([]entry.Result, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before, done := g.last, make(chan struct{})
	g.last = done
	return func() ([]entry.Result, error) {
		defer close(done)
		if before != nil {
			<-before
		}
		g.entered <- data
		if g.release != nil {
			select {
			case <-g.release:
			case <-g.stopped:
				return nil, raftnode.ErrLost
			}
		}
		h, _, err := entry.ParseHeader(data)
		return make([]entry.Result, h.Count), err
	}
}

// testOptions returns Options for a Batcher that proposes entries to g. The parameter bytes limits the size of an
// entry, and inFlight limits the number of concurrent entries.
func testOptions(g *gatedProposer, bytes, inFlight int) Options {
	return Options{Raft: g, Timestamp: func() uint64 { return 0 }, Level: func() int { return 0 }, Limit: bytes,
		LogBytes: 1 << 20, InFlight: inFlight, Observe: func(int, int, time.Duration, time.Duration) {}}
}

// A resultCounter counts the submissions that succeed and fail.
type resultCounter struct {
	mu      sync.Mutex
	ok, bad int
	all     sync.WaitGroup
}

func (c *resultCounter) waiter() Waiter {
	c.all.Add(1)
	return func(_ []entry.Result, err error) {
		c.mu.Lock()
		if err == nil {
			c.ok++
		} else {
			c.bad++
		}
		c.mu.Unlock()
		c.all.Done()
	}
}

func removeOps(id string) []entry.Op { return []entry.Op{{Kind: entry.Remove, ID: []byte(id)}} }

// TestBatchesAreBounded checks that queued operations are committed in order, in entries that respect the size limit.
func TestBatchesAreBounded(t *testing.T) { testutil.Bubble(t, testBatchesAreBounded) }

func testBatchesAreBounded(t *testing.T) {
	g := newGatedProposer(1000)
	g.release = make(chan struct{})
	const limit, ops = 1000, 300
	b := New(testOptions(g, limit, 2))
	var c resultCounter
	for i := range ops {
		b.Submit(noDeadline, removeOps(fmt.Sprintf("session %03d", i)), c.waiter())
	}
	// An operation that exceeds the limit gets its own entry.
	b.Submit(noDeadline, []entry.Op{{Kind: entry.Add, ID: []byte("big"), Data: make([]byte, 5*limit)}}, c.waiter())
	close(g.release)
	c.all.Wait()
	if c.ok != ops+1 {
		t.Errorf("%d of %d operations succeeded", c.ok, ops+1)
	}
	seen, next := 0, 0
	for seen < ops+1 {
		l := <-g.entered
		h, rest, err := entry.ParseHeader(l)
		testutil.OK(t, err)
		if len(l) > limit && h.Count != 1 {
			t.Errorf("an entry of %d bytes with %d operations", len(l), h.Count)
		}
		for range h.Count {
			var op entry.Op
			if rest, err = entry.NextOp(rest, &op); err != nil {
				t.Fatal(err)
			}
			if op.Kind == entry.Remove {
				if want := fmt.Sprintf("session %03d", next); string(op.ID) != want {
					t.Fatalf("got %s, want %s", op.ID, want)
				}
				next++
			}
			seen++
		}
	}
	closeInTime(t, b)
}

// TestEntriesEndTogether checks that a queued operation is proposed when the previous entry completes, even if another
// entry completes at almost the same time.
func TestEntriesEndTogether(t *testing.T) { testutil.Bubble(t, testEntriesEndTogether) }

func testEntriesEndTogether(t *testing.T) {
	g := newGatedProposer(2)
	g.release = make(chan struct{})
	opts := testOptions(g, 1000, 2)
	var b *Batcher
	opts.Observe = func(int, int, time.Duration, time.Duration) { // Simulate the completion of a concurrent entry.
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pausedUntil = time.Now()
	}
	b = New(opts)
	defer b.Close()
	var c resultCounter
	b.Submit(noDeadline, removeOps("first"), c.waiter())
	<-g.entered
	b.Submit(noDeadline, removeOps("second"), c.waiter())
	close(g.release)
	testutil.Returns(t, "the second operation", c.all.Wait)
}

// TestSmallBatchesWait checks that while one entry is in flight, a second entry is proposed only once it is full.
func TestSmallBatchesWait(t *testing.T) { testutil.Bubble(t, testSmallBatchesWait) }

func testSmallBatchesWait(t *testing.T) {
	g := newGatedProposer(100)
	g.release = make(chan struct{})
	const limit = 16 * 200
	b := New(testOptions(g, limit, 2))
	defer closeInTime(t, b)
	var c resultCounter
	b.Submit(noDeadline, removeOps("the first"), c.waiter())
	<-g.entered // Wait until the first entry is in flight. It stays blocked there.
	b.Submit(noDeadline, removeOps("the second"), c.waiter())
	b.Submit(noDeadline, removeOps("the third"), c.waiter())
	if x, _, _ := b.take(); x != nil {
		t.Fatalf("%d operations were proposed while an entry is in flight, want none", x.count)
	}
	n := 3
	for ; n < limit/entry.Size(1, 0)+4; n++ {
		b.Submit(noDeadline, removeOps("the others"), c.waiter())
	}
	testutil.Eventually(t, "a full entry is sent", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.inFlight == 2
	})
	close(g.release)
	c.all.Wait()
	h, _, err := entry.ParseHeader(<-g.entered)
	if err != nil || h.Count < 3 {
		t.Errorf("the second entry has %d operations, %v", h.Count, err)
	}
	if c.ok != n {
		t.Errorf("%d of %d operations succeeded", c.ok, n)
	}
}

// TestOrder checks that queued operations are committed in order, and that withdrawn operations are not committed.
func TestOrder(t *testing.T) { testutil.Bubble(t, testOrder) }

func testOrder(t *testing.T) {
	const ops = 600
	g := newGatedProposer(ops)
	g.release = make(chan struct{})
	b := New(testOptions(g, 100, 1))
	var c resultCounter
	var waiting []*Proposal
	for i := range ops {
		waiting = append(waiting, b.Submit(noDeadline, removeOps(fmt.Sprintf("%060d", i)), c.waiter()))
	}
	<-g.entered // Wait until the first operation is in flight.
	withdrawn := 0
	for i, p := range waiting {
		if i%3 == 1 {
			if !b.Withdraw(p) || b.Withdraw(p) {
				t.Error("Withdraw of a queued operation must succeed exactly once")
			}
			withdrawn++
			c.all.Done()
		}
	}
	close(g.release)
	c.all.Wait()
	if c.bad != 0 || c.ok != ops-withdrawn {
		t.Errorf("%d operations succeeded and %d failed; %d of %d were withdrawn", c.ok, c.bad, withdrawn, ops)
	}
	for _, p := range waiting {
		if b.Withdraw(p) {
			t.Error("Withdraw succeeded for a completed operation")
		}
	}
	closeInTime(t, b)
	close(g.entered)
	last := ""
	for l := range g.entered {
		h, rest, err := entry.ParseHeader(l)
		for range h.Count {
			var op entry.Op
			if rest, err = entry.NextOp(rest, &op); err != nil {
				break
			}
			if string(op.ID) <= last {
				t.Fatalf("%s comes after %s", op.ID, last)
			}
			last = string(op.ID)
		}
		testutil.OK(t, err)
	}
}

// TestLaneIsBounded checks that each of the Batcher's queues (lanes) rejects operations beyond maxWaitingOps, and drops
// operations that have been queued for longer than queueTimeout.
func TestLaneIsBounded(t *testing.T) {
	b := newIdleBatcher(1 << 20)
	var c resultCounter
	before := time.Now()
	for b.small.count < maxWaitingOps {
		b.Submit(noDeadline, removeOps("one of many"), c.waiter())
	}
	if c.bad != 0 {
		t.Errorf("%d operations were rejected below the limit", c.bad)
	}
	if p := b.Submit(noDeadline, removeOps("another"), c.waiter()); p != nil || c.bad != 1 {
		t.Errorf("beyond the limit: queued = %v, rejected = %d, want false, 1", p != nil, c.bad)
	}
	var dropped rejection
	x, _ := b.gather(&b.small, before, &dropped)
	if len(dropped.late) != 0 || x == nil {
		t.Errorf("%d operations timed out, want 0", len(dropped.late))
	}
	none, _ := b.gather(&b.small, time.Now().Add(queueTimeout+time.Second), &dropped)
	late := dropped.late
	if len(late) != maxWaitingOps-x.count || none != nil || b.small.count != 0 {
		t.Errorf("%d operations timed out and %d are still queued, want all to time out", len(late), b.small.count)
	}
	reject(late, ErrRetry)
	if c.bad != 1+len(late) {
		t.Errorf("%d operations were rejected", c.bad)
	}
}

// TestCloseWithEntriesInFlight checks that every waiter is called when the batcher closes, whether its operations were
// queued or in flight.
func TestCloseWithEntriesInFlight(t *testing.T) { testutil.Bubble(t, testCloseWithEntriesInFlight) }

func testCloseWithEntriesInFlight(t *testing.T) {
	for range 12 {
		g := newGatedProposer(100)
		g.release = make(chan struct{})
		b := New(testOptions(g, 100, 4))
		var c resultCounter
		for i := range 20 {
			b.Submit(noDeadline, removeOps(fmt.Sprintf("%080d", i)), c.waiter())
		}
		b.Propose(c.waiter())
		<-g.entered
		close(g.stopped)
		closeInTime(t, b)
		c.all.Wait()
		if c.ok+c.bad != 21 {
			t.Errorf("%d waiters were called, want 21", c.ok+c.bad)
		}
	}
}

func TestClosedBatcher(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b := New(testOptions(newGatedProposer(10), 100, 1))
		closeInTime(t, b)
		var c resultCounter
		b.Submit(noDeadline, removeOps("a"), c.waiter())
		b.Propose(c.waiter())
		b.Propose(nil)
		c.all.Wait()
		if c.bad != 2 {
			t.Errorf("%d operations were rejected, want 2", c.bad)
		}
		b.Close()
	})
}

// TestTimestampsAreMonotonic checks that entry headers carry the timestamp from Options.Timestamp, even if it is ahead
// of the wall clock, and that timestamps never decrease.
func TestTimestampsAreMonotonic(t *testing.T) { testutil.Bubble(t, testTimestampsAreMonotonic) }

func testTimestampsAreMonotonic(t *testing.T) {
	g := newGatedProposer(10)
	began := time.Now()
	future := uint64(began.Add(time.Hour).UnixMilli())
	last := future
	opts := testOptions(g, 1<<20, 1)
	opts.Timestamp = func() uint64 { return future }
	opts.Limits = func() entry.Header { return entry.Header{Capacity: 7} }
	b := New(opts)
	var c resultCounter
	for range 3 {
		b.Propose(c.waiter())
		c.all.Wait()
		l := <-g.entered
		h, _, err := entry.ParseHeader(l)
		if most := future + uint64(time.Since(began).Milliseconds()); err != nil || h.Stamp < last || h.Stamp > most {
			t.Errorf("timestamp = %d, %v, want %d to %d", h.Stamp, err, last, most)
		}
		if h.Capacity != 7 || h.Count != 0 {
			t.Errorf("%+v: want a limit of 7, and no operations", h)
		}
		last = h.Stamp
	}
	closeInTime(t, b)
}

func closeInTime(t *testing.T, b *Batcher) {
	t.Helper()
	testutil.Returns(t, "Close", b.Close)
}
