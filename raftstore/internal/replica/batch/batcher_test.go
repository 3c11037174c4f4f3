package batch

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A gate carries out entries in order, each when it is let: it answers OK to each operation.
type gatedProposer struct {
	entered chan []byte   // an entry's turn has come
	release chan struct{} // nil: always
	stopped chan struct{}

	mu   sync.Mutex
	last <-chan struct{} // closed when the entry proposed last has been carried out
}

func newGatedProposer(entries int) *gatedProposer {
	return &gatedProposer{entered: make(chan []byte, entries), stopped: make(chan struct{})}
}

// Propose takes an entry.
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

// small are settings of a batcher.
func testOptions(g *gatedProposer, bytes, inFlight int) Options {
	return Options{Raft: g, Timestamp: func() uint64 { return 0 }, Level: func() int { return 0 }, Limit: bytes,
		LogBytes: 1 << 20, InFlight: inFlight, Observe: func(int, int, time.Duration, time.Duration) {}}
}

// count hears what became of operations.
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

// Whatever arrives while the entries in flight are under way goes into the next ones, none of which is over the bound.
func TestBatchesAreBounded(t *testing.T) {
	g := newGatedProposer(1000)
	g.release = make(chan struct{})
	const limit, ops = 1000, 300
	b := New(testOptions(g, limit, 2))
	var c resultCounter
	for i := range ops {
		b.Submit(removeOps(fmt.Sprintf("session %03d", i)), c.waiter())
	}
	// An operation that is over the bound by itself goes alone.
	b.Submit([]entry.Op{{Kind: entry.Add, ID: []byte("big"), Data: make([]byte, 5*limit)}}, c.waiter())
	close(g.release)
	c.all.Wait()
	if c.ok != ops+1 {
		t.Errorf("%d of %d carried out", c.ok, ops+1)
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
					t.Fatalf("%s where %s should be", op.ID, want)
				}
				next++
			}
			seen++
		}
	}
	closeInTime(t, b)
}

// What waits is carried out when the entry before it ends, also if another entry ended a moment earlier.
func TestEntriesEndTogether(t *testing.T) {
	g := newGatedProposer(2)
	g.release = make(chan struct{})
	opts := testOptions(g, 1000, 2)
	var b *Batcher
	opts.Observe = func(int, int, time.Duration, time.Duration) { // as the end of the other entry does
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pausedUntil = time.Now()
	}
	b = New(opts)
	defer b.Close()
	var c resultCounter
	b.Submit(removeOps("first"), c.waiter())
	<-g.entered
	b.Submit(removeOps("second"), c.waiter())
	close(g.release)
	testutil.Returns(t, "the second operation", c.all.Wait)
}

// Beside an entry that is under way another is not sent before it is full.
func TestSmallBatchesWait(t *testing.T) {
	g := newGatedProposer(100)
	g.release = make(chan struct{})
	const limit = 16 * 200
	b := New(testOptions(g, limit, 2))
	defer closeInTime(t, b)
	var c resultCounter
	b.Submit(removeOps("the first"), c.waiter())
	<-g.entered // and stays
	b.Submit(removeOps("the second"), c.waiter())
	b.Submit(removeOps("the third"), c.waiter())
	if x, _, _ := b.take(); x != nil {
		t.Fatalf("%d operations are sent beside an entry that is under way", x.count)
	}
	n := 3
	for ; n < limit/entry.Size(1, 0)+4; n++ {
		b.Submit(removeOps("the others"), c.waiter())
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
		t.Errorf("%d of %d carried out", c.ok, n)
	}
}

// What waits is carried out in its order, unless it was taken back.
func TestOrder(t *testing.T) {
	const ops = 600
	g := newGatedProposer(ops)
	g.release = make(chan struct{})
	b := New(testOptions(g, 100, 1))
	var c resultCounter
	var waiting []*Proposal
	for i := range ops {
		waiting = append(waiting, b.Submit(removeOps(fmt.Sprintf("%060d", i)), c.waiter()))
	}
	<-g.entered // the first, which is under way
	withdrawn := 0
	for i, p := range waiting {
		if i%3 == 1 {
			if !b.Withdraw(p) || b.Withdraw(p) {
				t.Error("an operation that waits can be taken back, once")
			}
			withdrawn++
			c.all.Done()
		}
	}
	close(g.release)
	c.all.Wait()
	if c.bad != 0 || c.ok != ops-withdrawn {
		t.Errorf("%d were carried out, %d were not; %d of %d were taken back", c.ok, c.bad, withdrawn, ops)
	}
	for _, p := range waiting {
		if b.Withdraw(p) {
			t.Error("one that has been carried out can be taken back")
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

// A lane that is too long is not joined, and nobody waits for ever.
func TestLaneIsBounded(t *testing.T) {
	b := newIdleBatcher(1 << 20)
	var c resultCounter
	before := time.Now()
	for b.small.count < maxWaitingOps {
		b.Submit(removeOps("one of many"), c.waiter())
	}
	if c.bad != 0 {
		t.Errorf("%d were turned away before that", c.bad)
	}
	if p := b.Submit(removeOps("another"), c.waiter()); p != nil || c.bad != 1 {
		t.Errorf("the next waits: %v, %d were turned away", p != nil, c.bad)
	}
	x, late := b.gather(&b.small, before)
	if len(late) != 0 || x == nil {
		t.Errorf("%d are said to have waited for too long", len(late))
	}
	none, late := b.gather(&b.small, time.Now().Add(queueTimeout+time.Second))
	if len(late) != maxWaitingOps-x.count || none != nil || b.small.count != 0 {
		t.Errorf("%d have waited for too long, and %d go on", len(late), b.small.count)
	}
	reject(late, ErrRetry)
	if c.bad != 1+len(late) {
		t.Errorf("%d were turned away", c.bad)
	}
}

// Everybody hears when the batcher is closed, whatever had become of the entries.
func TestCloseWithEntriesInFlight(t *testing.T) {
	for range 12 {
		g := newGatedProposer(100)
		g.release = make(chan struct{})
		b := New(testOptions(g, 100, 4))
		var c resultCounter
		for i := range 20 {
			b.Submit(removeOps(fmt.Sprintf("%080d", i)), c.waiter())
		}
		b.Propose(c.waiter())
		<-g.entered
		close(g.stopped)
		closeInTime(t, b)
		c.all.Wait()
		if c.ok+c.bad != 21 {
			t.Errorf("%d heard", c.ok+c.bad)
		}
	}
}

func TestClosedBatcher(t *testing.T) {
	b := New(testOptions(newGatedProposer(10), 100, 1))
	closeInTime(t, b)
	var c resultCounter
	b.Submit(removeOps("a"), c.waiter())
	b.Propose(c.waiter())
	b.Propose(nil)
	c.all.Wait()
	if c.bad != 2 {
		t.Errorf("%d were turned away, want 2", c.bad)
	}
	b.Close()
}

// The stamp is never less than what the state machine has seen, whatever the clock says, and goes on from there as time
// does.
func TestTimestampsAreMonotonic(t *testing.T) {
	g := newGatedProposer(10)
	began := time.Now()
	future := uint64(began.Add(time.Hour).UnixMilli())
	last := future
	opts := testOptions(g, 1<<20, 1)
	opts.Capacity, opts.Timestamp = 7, func() uint64 { return future }
	b := New(opts)
	var c resultCounter
	for range 3 {
		b.Propose(c.waiter())
		c.all.Wait()
		l := <-g.entered
		h, _, err := entry.ParseHeader(l)
		if most := future + uint64(time.Since(began).Milliseconds()); err != nil || h.Stamp < last || h.Stamp > most {
			t.Errorf("the stamp is %d, %v: want %d to %d", h.Stamp, err, last, most)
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
	done := make(chan struct{})
	go func() { b.Close(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("close does not return")
	}
}
