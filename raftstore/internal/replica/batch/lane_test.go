package batch

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

func TestLatencyEWMA(t *testing.T) {
	var p latencyEWMA
	now := time.Now()
	for range 100 { // Two entries are in flight at a time, and one completes every 10 ms.
		now = now.Add(10 * time.Millisecond)
		p.observe(now.Add(-20*time.Millisecond), now)
	}
	if p.average < 9*time.Millisecond || p.average > 11*time.Millisecond {
		t.Errorf("average = %v, want 10 ms", p.average)
	}
	now = now.Add(time.Hour) // Simulate an hour without any entries.
	p.observe(now.Add(-10*time.Millisecond), now)
	if p.average > 11*time.Millisecond {
		t.Errorf("average after an idle hour = %v, want 10 ms", p.average)
	}
}

// newIdleBatcher returns a Batcher that queues operations but never proposes an entry.
func newIdleBatcher(limit int) *Batcher {
	l := lane{limit: limit, maxBytes: maxWaitingBytes / 2}
	return &Batcher{opts: Options{Memory: unlimitedMemory{}}, small: l, large: l, largeInFlight: true,
		kick: make(chan struct{}, 1)}
}

// TestBusyIsRefused checks that an operation is rejected immediately with ErrBusy if its expected wait is too long.
// Operations that are already queued must be unaffected, and so must the Batcher's other queue.
func TestBusyIsRefused(t *testing.T) {
	const entries = 10
	one := removeOps("a session")
	for _, each := range []time.Duration{maxExpectedWait / entries / 2, maxExpectedWait / entries * 2} {
		b := newIdleBatcher(100 * sizeOf(one))
		b.small.latency.average = each
		var refused []error
		for len(refused) == 0 && b.small.count < 100*entries {
			b.Submit(noDeadline, one, func(_ []entry.Result, err error) { refused = append(refused, err) })
		}
		slow := each*entries > maxExpectedWait
		if !slow && len(refused) > 0 || slow && (len(refused) != 1 || !errors.Is(refused[0], ErrBusy)) {
			t.Errorf("an entry every %v: %d operations, then %v", each, b.small.count, refused)
		}
		if slow && b.small.count != 100*(entries/2+1) {
			t.Errorf("an entry every %v: the first is refused behind %d operations", each, b.small.count)
		}
		if b.Submit(noDeadline, addOps("a large one", 2*fair.Large), func([]entry.Result, error) {}) == nil {
			t.Errorf("a large operation was rejected because the small lane is busy")
		}
	}
}

func TestShouldShed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		soon, cancel := context.WithTimeout(t.Context(), queueTimeout)
		defer cancel()
		later, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if !ShouldShed(soon, ErrBusy) || ShouldShed(soon, ErrRetry) {
			t.Error("a request with a near deadline must be shed after ErrBusy, but not after ErrRetry")
		}
		if ShouldShed(later, ErrBusy) || !errors.Is(ErrBusy, ErrRetry) {
			t.Error("a request with a distant deadline must be retried after ErrBusy")
		}
	})
}

func addOps(id string, bytes int) []entry.Op {
	return []entry.Op{{Kind: entry.Add, ID: []byte(id), Data: make([]byte, bytes)}}
}

// fillLane submits ops repeatedly until the lane rejects them, and returns the queued proposals.
func fillLane(t *testing.T, b *Batcher, ops []entry.Op) (waiting []*Proposal) {
	t.Helper()
	for range maxWaitingOps + 1 {
		rejected := false
		p := b.Submit(noDeadline, ops, func(_ []entry.Result, err error) { rejected = err == ErrRetry })
		if (p == nil) != rejected {
			t.Fatalf("queued = %v, rejected = %v, want exactly one", p != nil, rejected)
		}
		if rejected {
			return waiting
		}
		waiting = append(waiting, p)
	}
	t.Fatal("the lane never rejected an operation")
	return nil
}

// TestLaneIsBoundedInBytes checks that each of the Batcher's queues (lanes) limits the total size of its operations,
// and that an operation stops counting once it is removed with Withdraw. A limit on the number of operations alone
// would let large values use many gigabytes.
func TestLaneIsBoundedInBytes(t *testing.T) {
	b := newIdleBatcher(1 << 20)
	var held, want int
	// All submissions share one data buffer, to save memory.
	for _, ops := range [][]entry.Op{addOps("large", 32<<10), addOps("small", 2<<10)} {
		waiting := fillLane(t, b, ops)
		held += len(waiting) * len(ops[0].Data)
		if want += maxWaitingBytes / 2; held > want || held < want-want/32 {
			t.Errorf("%d bytes are queued, want %d", held, want)
		}
		for _, p := range waiting[:len(waiting)/2] {
			if !b.Withdraw(p) {
				t.Fatal("Withdraw failed for a queued operation")
			}
		}
		if again := fillLane(t, b, ops); len(again) < len(waiting)/2 || len(again) > len(waiting)/2+1 {
			t.Errorf("withdrew %d of %d operations, then %d more fit", len(waiting)/2, len(waiting), len(again))
		}
	}
	for _, l := range []*lane{&b.small, &b.large} {
		for p := l.First(); p != nil; p = l.First() {
			l.dequeue(p)
		}
		if l.bytes != 0 || l.count != 0 {
			t.Errorf("an empty lane has %d operations with %d bytes", l.count, l.bytes)
		}
	}
}
