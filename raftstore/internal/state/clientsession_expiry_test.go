package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
)

// withRequestID returns op as request number counter of the given client session.
func withRequestID(clientSession, counter uint64, op entry.Op) entry.Op {
	op.Identity = entry.Identity{Origin: clientSession, Counter: counter, Low: 1}
	return op
}

// advanceSessionClock advances the client session clock of each machine by d milliseconds, by applying empty entries at
// most clientSessionStep apart.
func advanceSessionClock(t testing.TB, d uint64, ms ...*Machine) {
	t.Helper()
	for d > 0 {
		step := min(d, clientSessionStep)
		for _, m := range ms {
			stamp, _ := m.Clock()
			applyNext(t, m, at(stamp+step))
		}
		d -= step
	}
}

// TestClockJumpKeepsClientSessions checks that a request retried after a large jump in log time is not executed twice,
// even across a restart or a snapshot. Such a jump occurs when a leader's clock is ahead.
func TestClockJumpKeepsClientSessions(t *testing.T) {
	m := newMachine(t, manualFlush)
	const start = 1_000_000
	add, remove := withRequestID(77, 1, addOp("a", hour, "data")), withRequestID(77, 2, removeOp("b"))
	asked := func(stamp uint64) []wire.Status {
		t.Helper()
		return applyNext(t, m, at(stamp), add, remove)
	}
	want := []wire.Status{wire.OK, wire.OK}
	applyNext(t, m, at(start), withRequestID(5, 1, addOp("b", 1<<31, "data")))
	if got := asked(start); !slices.Equal(got, want) {
		t.Fatalf("at first: %v", got)
	}
	if got := asked(start + 11*minute); !slices.Equal(got, want) {
		t.Errorf("after a jump: %v, want %v", got, want)
	}
	flush(t, m)
	m = reopen(t, m)
	if got := asked(start + 24*hour); !slices.Equal(got, want) {
		t.Errorf("after a restart and a jump: %v, want %v", got, want)
	}
	file := snapshotBytes(t, m)
	m = newMachine(t, manualFlush)
	testutil.OK(t, installSnapshot(m, file))
	if got := asked(start + 999*hour); !slices.Equal(got, want) {
		t.Errorf("on a copy, after a jump: %v, want %v", got, want)
	}
}

func TestClientSessionsExpire(t *testing.T) {
	m := newMachine(t, manualFlush)
	ask := func(clientSession, counter uint64) {
		applyNext(t, m, at(0), withRequestID(clientSession, counter, removeOp("x")))
	}
	have := func(want ...uint64) {
		t.Helper()
		flush(t, m)
		m = reopen(t, m)
		var got []uint64
		for id := range m.c.clientSessions.byID {
			got = append(got, id)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the file has the client sessions %v, want %v", got, want)
		}
	}
	ask(1, 1)
	ask(2, 1)
	flush(t, m)
	advanceSessionClock(t, 9*minute, m)
	ask(2, 2)
	advanceSessionClock(t, 2*minute, m)
	ask(3, 1)
	have(2, 3)
	// Reopen client session 2 in the same entry that expires it.
	advanceSessionClock(t, 10*minute, m)
	stamp, _ := m.Clock()
	got := applyNext(t, m, at(stamp+clientSessionStep), withRequestID(2, 9, removeOp("x")), openSessionOp(2),
		withRequestID(2, 9, removeOp("x")))
	if !slices.Equal(got, []wire.Status{wire.Disconnected, wire.OK, wire.NotOK}) {
		t.Errorf("request, reopen, retry: got %v, want Disconnected, OK, NotOK", got)
	}
	have(2)
}

// TestClientSessionExpiryIsDeterministic checks that only the Raft log decides when a client session expires. The time
// at which a node last removed expired client sessions must not matter, because a restart changes that time.
func TestClientSessionExpiryIsDeterministic(t *testing.T) {
	calm, other := newMachine(t, manualFlush), newMachine(t, manualFlush)
	both := func(want wire.Status, op entry.Op) {
		t.Helper()
		if a, b := applyNext(t, calm, at(0), op), applyNext(t, other, at(0), op); a[0] != want || b[0] != want {
			t.Errorf("%v here, %v there, want %v", a, b, want)
		}
	}
	add := withRequestID(50, 1, addOp("x", hour, "data"))
	both(wire.OK, add)
	advanceSessionClock(t, 10*minute-second, calm, other)
	both(wire.OK, removeOp("x"))
	other = reopen(t, other)
	advanceSessionClock(t, 2*second, calm, other)
	both(wire.Disconnected, add)
	if have(t, calm, "x") {
		t.Error("a retry from an expired client session was executed")
	}
	if a, b := dump(t, calm), dump(t, other); a != b {
		t.Errorf("the two differ\n%s\n%s", a, b)
	}
}

// TestClientSessionsAreFewInAnIdleCluster checks that client sessions do not pile up when log entries are rare. They
// expire more slowly then, because each entry advances their clock by a limited step.
func TestClientSessionsAreFewInAnIdleCluster(t *testing.T) {
	m := newMachine(t, manualFlush)
	const most = (clientSessionTTL + clientSessionSweep) / clientSessionStep
	for i := range uint64(3 * most) {
		stamp, _ := m.Clock()
		applyNext(t, m, at(stamp+24*hour), withRequestID(100+i, 1, removeOp("x")))
		if n := len(m.c.clientSessions.byID); n > most+2 {
			t.Fatalf("after %d entries there are %d client sessions", i+1, n)
		}
		if i%100 == 99 {
			flush(t, m)
		}
	}
	flush(t, m)
	m = reopen(t, m)
	if n := len(m.c.clientSessions.byID); n > most+2 || n < clientSessionTTL/clientSessionStep {
		t.Errorf("the file has %d client sessions", n)
	}
}

// TestClientSessionsAgeAtTheLogsPace checks that client sessions expire after about 10 minutes when log entries are one
// second apart.
func TestClientSessionsAgeAtTheLogsPace(t *testing.T) {
	m := newMachine(t, manualFlush)
	for i := range uint64(15 * 60) {
		stamp, _ := m.Clock()
		applyNext(t, m, at(stamp+second), withRequestID(1+i/60, 1+i, removeOp(fmt.Sprint(i))))
	}
	if n := len(m.c.clientSessions.byID); n < 10 || n > 12 {
		t.Errorf("got %d client sessions, want 10 to 12", n)
	}
}
