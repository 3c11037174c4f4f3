package batch

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

func TestLatencyEWMA(t *testing.T) {
	var p latencyEWMA
	now := time.Now()
	for range 100 { // two under way at a time, one carried out every 10 ms
		now = now.Add(10 * time.Millisecond)
		p.observe(now.Add(-20*time.Millisecond), now)
	}
	if p.average < 9*time.Millisecond || p.average > 11*time.Millisecond {
		t.Errorf("an entry every %v, want 10 ms", p.average)
	}
	now = now.Add(time.Hour) // without any
	p.observe(now.Add(-10*time.Millisecond), now)
	if p.average > 11*time.Millisecond {
		t.Errorf("after an hour without entries, one every %v", p.average)
	}
}

// idle is a Batcher that sends nothing.
func newIdleBatcher(limit int) *Batcher {
	l := lane{limit: limit, maxBytes: maxWaitingBytes / 2}
	return &Batcher{small: l, large: l, largeInFlight: true, kick: make(chan struct{}, 1)}
}

// What would wait for too long is refused at once; what was there before keeps its place.
func TestBusyIsRefused(t *testing.T) {
	const entries = 10
	one := removeOps("a session")
	for _, each := range []time.Duration{maxExpectedWait / entries / 2, maxExpectedWait / entries * 2} {
		b := newIdleBatcher(100 * sizeOf(one))
		b.small.latency.average = each
		var refused []error
		for len(refused) == 0 && b.small.count < 100*entries {
			b.Submit(one, func(_ []entry.Result, err error) { refused = append(refused, err) })
		}
		slow := each*entries > maxExpectedWait
		if !slow && len(refused) > 0 || slow && (len(refused) != 1 || !errors.Is(refused[0], ErrBusy)) {
			t.Errorf("an entry every %v: %d operations, then %v", each, b.small.count, refused)
		}
		if slow && b.small.count != 100*(entries/2+1) {
			t.Errorf("an entry every %v: the first is refused behind %d operations", each, b.small.count)
		}
		if b.Submit(addOps("a large one", 2*fair.Large), func([]entry.Result, error) {}) == nil {
			t.Errorf("a large operation is refused for what the small ones wait for")
		}
	}
}

func TestShouldShed(t *testing.T) {
	soon, cancel := context.WithTimeout(t.Context(), queueTimeout)
	defer cancel()
	later, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	if !ShouldShed(soon, ErrBusy) || ShouldShed(soon, ErrRetry) {
		t.Error("a request that would wait past its deadline is refused, and no other")
	}
	if ShouldShed(later, ErrBusy) || !errors.Is(ErrBusy, ErrRetry) {
		t.Error("a request that has time to wait is not asked again")
	}
}

func addOps(id string, bytes int) []entry.Op {
	return []entry.Op{{Kind: entry.Add, ID: []byte(id), Data: make([]byte, bytes)}}
}

// full lets operations wait until one is turned away, and returns the others.
func fillLane(t *testing.T, b *Batcher, ops []entry.Op) (waiting []*Proposal) {
	t.Helper()
	for range maxWaitingOps + 1 {
		turnedAway := false
		p := b.Submit(ops, func(_ []entry.Result, err error) { turnedAway = err == ErrRetry })
		if (p == nil) != turnedAway {
			t.Fatalf("waits: %v, turned away: %v", p != nil, turnedAway)
		}
		if turnedAway {
			return waiting
		}
		waiting = append(waiting, p)
	}
	t.Fatal("nothing is turned away")
	return nil
}

// The lanes are bounded in bytes too: with large sessions they would have many gigabytes else. What leaves makes room.
func TestLaneIsBoundedInBytes(t *testing.T) {
	b := newIdleBatcher(1 << 20)
	var held, want int
	for _, ops := range [][]entry.Op{addOps("large", 32<<10), addOps("small", 2<<10)} { // one array for all of them
		waiting := fillLane(t, b, ops)
		held += len(waiting) * len(ops[0].Data)
		if want += maxWaitingBytes / 2; held > want || held < want-want/32 {
			t.Errorf("%d bytes wait, want %d", held, want)
		}
		for _, p := range waiting[:len(waiting)/2] {
			if !b.Withdraw(p) {
				t.Fatal("an operation that waits can't be taken back")
			}
		}
		if again := fillLane(t, b, ops); len(again) < len(waiting)/2 || len(again) > len(waiting)/2+1 {
			t.Errorf("%d of %d were taken back, and %d found room", len(waiting)/2, len(waiting), len(again))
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
