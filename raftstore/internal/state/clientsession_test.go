package state

import (
	"bytes"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

func TestExactlyOnce(t *testing.T) {
	m := newMachine(t, manualFlush)
	op := func(kind entry.Kind, counter, low uint64, id string) entry.Op {
		o := entry.Op{Kind: kind, Identity: entry.Identity{Origin: 77, Counter: counter, Low: low}, ID: []byte(id)}
		if kind == entry.Add {
			o.Timeout, o.Data = 1000, []byte("data of "+id)
		}
		return o
	}
	steps := []struct {
		what string
		op   entry.Op
		want wire.Status
	}{
		{"first", op(entry.Add, 1, 1, "a"), wire.OK},
		{"the same again", op(entry.Add, 1, 1, "a"), wire.OK},
		{"another request", op(entry.Add, 2, 1, "a"), wire.MatchingSession},
		{"removed", op(entry.Remove, 3, 1, "a"), wire.OK},
		{"the add again does not bring it back", op(entry.Add, 1, 1, "a"), wire.OK},
		{"nor does the failed one", op(entry.Add, 2, 1, "a"), wire.MatchingSession},
		{"the remove again", op(entry.Remove, 3, 1, "a"), wire.OK},
		{"out of order", op(entry.Remove, 6, 1, "a"), wire.NotOK},
		{"one that was left out", op(entry.Add, 5, 1, "b"), wire.OK},
		{"trimming", op(entry.Remove, 7, 6, "a"), wire.NotOK},
		{"a trimmed one never applies", op(entry.Remove, 5, 1, "b"), wire.Disconnected},
		{"nor one that was never seen", op(entry.Remove, 4, 1, "b"), wire.Disconnected},
		{"kept across the trim", op(entry.Remove, 6, 1, "b"), wire.NotOK},
		{"far ahead", op(entry.Remove, 5000, 4990, "b"), wire.OK},
		{"behind that", op(entry.Add, 7, 7, "b"), wire.Disconnected},
	}
	for i, s := range steps {
		if got := applyNext(t, m, at(1000), s.op); got[0] != s.want {
			t.Errorf("%s: %v, want %v", s.what, got[0].Name(), s.want.Name())
		}
		if i%2 == 0 {
			flush(t, m)
		}
	}
	if n := len(m.c.clientSessions.byID[77].window); n > 20 {
		t.Errorf("%d results are kept, after all but 11 were trimmed", n)
	}
	// Recorded results survive a restart.
	m = reopen(t, m)
	if got := applyNext(t, m, at(1000), op(entry.Remove, 5000, 4990, "b")); got[0] != wire.OK {
		t.Errorf("after a restart: %v", got[0].Name())
	}
}

// TestVersionsOnRecordAreBounded checks that the write results remembered for retries use bounded space, even while one
// old request stays pending. A client session that is reloaded from the state file must remember the same results.
func TestVersionsOnRecordAreBounded(t *testing.T) {
	o := &clientSession{low: 1}
	read := o
	for c := uint64(1); c <= MaxWindow; c++ {
		for _, o := range []*clientSession{o, read} {
			o.trim(min(c, 100)) // the process keeps waiting for request 100
			o.record(c, entry.Result{Version: c + 7})
		}
		if c%9999 == 0 {
			read, _ = decodeClientSession(read.encode())
		}
	}
	b := o.encode()
	if most := MaxWindow + 16*maxVersions + 24; len(b) > most || !bytes.Equal(b, read.encode()) {
		t.Errorf("the record has %d bytes, want at most %d; the same as that of one from a file: %v", len(b), most,
			bytes.Equal(b, read.encode()))
	}
	const late = MaxWindow - maxVersions/3
	if r, ok := o.cachedResult(late); !ok || r.Status != wire.OK || r.Version != late+7 {
		t.Errorf("recent request: got %+v, %v; want OK with its version", r, ok)
	}
	if r, ok := o.cachedResult(100); !ok || r.Status != wire.Disconnected {
		t.Errorf("oldest request: got %+v, %v; want Disconnected", r, ok)
	}
}

// TestTwiceInOneEntry checks that a request is executed once if it appears twice in one log entry, as happens when a
// follower retries after losing its connection.
func TestTwiceInOneEntry(t *testing.T) {
	m := newMachine(t, manualFlush)
	op := addOp("a", 1000, "data")
	if got := applyNext(t, m, at(1), op, op); !slices.Equal(got, []wire.Status{wire.OK, wire.OK}) {
		t.Errorf("got %v", got)
	}
}

// TestWindowStaysSmall checks that a client session's result window grows with the number of pending requests, not with
// the total number of requests.
func TestWindowStaysSmall(t *testing.T) {
	m := newMachine(t, manualFlush)
	var o *clientSession
	for c := uint64(1); c <= 20_000; c++ {
		low := max(c, 8) - 7
		applyNext(t, m, at(1), entry.Op{
			Kind: entry.Remove, Identity: entry.Identity{Origin: 5, Counter: c, Low: low}, ID: []byte("x")})
		o = m.c.clientSessions.byID[5]
		if len(o.window) > 8 || cap(o.window) > 64 {
			t.Fatalf("request %d: window of %d, %d allocated", c, len(o.window), cap(o.window))
		}
	}
}

// TestBeyondWindow checks that a request number far beyond the client session's window is refused without stopping the
// state machine. The entry is committed, so an error would stop every node at every start.
func TestBeyondWindow(t *testing.T) {
	m := newMachine(t, manualFlush)
	wild := entry.Op{Kind: entry.Remove, Identity: entry.Identity{Origin: 5, Counter: 1 << 31, Low: 1}, ID: []byte("x")}
	got := applyNext(t, m, at(1), wild, addOp("a", 1000, "data"))
	if !slices.Equal(got, []wire.Status{wire.Disconnected, wire.OK}) {
		t.Errorf("got %v", got)
	}
	if o := m.c.clientSessions.byID[5]; o != nil && cap(o.window) > 1024 {
		t.Errorf("a window of %d was allocated", cap(o.window))
	}
}

// TestUnknownClientSession checks that requests of an unknown client session are refused without side effects, and that
// opening an existing client session again keeps its recorded results.
func TestUnknownClientSession(t *testing.T) {
	m := newMachine(t, manualFlush)
	apply := func(ops ...entry.Op) []wire.Status {
		t.Helper()
		index, _ := m.Applied()
		st, err := m.Apply(index+1, 1, encode(at(1), ops...))
		testutil.OK(t, err)
		return statuses(st)
	}
	add := withRequestID(9, 1, addOp("a", 1000, "data"))
	want := []wire.Status{wire.Disconnected, wire.OK, wire.OK, wire.NotOK, wire.OK}
	if got := apply(add, openSessionOp(9), add, openSessionOp(9), add); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	refused := []wire.Status{wire.Disconnected, wire.Disconnected}
	got := apply(withRequestID(10, 1, removeOp("a")), withRequestID(10, 2, addOp("b", 1000, "data")))
	if !slices.Equal(got, refused) {
		t.Errorf("unknown client session: got %v, want %v", got, refused)
	}
	if !have(t, m, "a") || have(t, m, "b") || len(m.c.clientSessions.byID) != 1 {
		t.Errorf("have a: %v, b: %v, %d client sessions",
			have(t, m, "a"), have(t, m, "b"), len(m.c.clientSessions.byID))
	}
}

// TestClientSessionsAreBounded checks that at most maxClientSessions client sessions can be open, and that further ones
// are refused.
func TestClientSessionsAreBounded(t *testing.T) {
	m := newMachine(t, manualFlush)
	const each = 200
	index, _ := m.Applied()
	index += 1000 // skip ahead to client session IDs that are not in use
	var last []entry.Result
	for range maxClientSessions/each + 2 {
		var ops []entry.Op
		for range each {
			index++
			ops = append(ops, openSessionOp(index), withRequestID(index, 10, removeOp("id")))
		}
		var err error
		last, err = m.Apply(index, 1, encode(at(1000), ops...))
		testutil.OK(t, err)
	}
	if n := len(m.c.clientSessions.byID); n != maxClientSessions {
		t.Errorf("%d client sessions", n)
	}
	if last[0].Status != wire.NotOK || last[1].Status != wire.Disconnected {
		t.Errorf("beyond the limit: open got %v and its request got %v, want NotOK and Disconnected",
			last[0], last[1])
	}
}
