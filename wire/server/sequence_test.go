package server_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// sequencerStore is a fake store.Sequencer: it accepts several writes in one call. It executes at most maxRequests of
// them per call, and the test can block its calls.
type sequencerStore struct {
	*gateStore
	maxRequests int

	mu    sync.Mutex
	lists []int // number of requests passed to each Change call
}

func (s *sequencerStore) Change(ctx context.Context, rs []*store.Request) (results []store.Result) {
	s.mu.Lock()
	s.lists = append(s.lists, len(rs))
	s.mu.Unlock()
	for _, r := range rs[:min(len(rs), s.maxRequests)] {
		results = append(results, store.Do(ctx, s, r))
	}
	return results
}

func (s *sequencerStore) seen() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lists)
}

func startSequencer(t *testing.T, limits server.Limits) (*sequencerStore, *instance) {
	s := &sequencerStore{gateStore: newGateStore(t, "id"), maxRequests: 4}
	return s, start(t, "unix", server.Config{Store: s, Limits: limits})
}

// TestJoinedWrites checks that queued ADDs and REMOVEs for one ID are passed to the store in one call, and that they
// are not reordered around a GET.
func TestJoinedWrites(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, i := startSequencer(t, server.Limits{RequestTimeout: testTimeout})
		c := i.dial(t)
		const ops = "ARARARGARR"
		for n, op := range ops {
			switch op {
			case 'A':
				c.send(uint32(n), wire.OpAdd, add("id", fmt.Sprint("data ", n), time.Hour))
			case 'R':
				c.send(uint32(n), wire.OpRemove, []byte("id"))
			case 'G':
				c.send(uint32(n), wire.OpGet, []byte("id"))
			}
			if n == 0 {
				<-s.entered // wait until the first request reaches the store, so that it is not batched
			}
		}
		i.waitForStats(t, "all requests have arrived", func(s server.Stats) bool {
			return s.InFlight == int64(len(ops))
		})
		close(s.gates["id"])
		for n := range ops {
			want := wire.OK
			if n == 6 || n == 9 { // the session does not exist at this point
				want = wire.NotOK
			}
			if m := c.recv(); m.UID != uint32(n) || len(m.Payload) != 1 || wire.Status(m.Payload[0]) != want {
				t.Errorf("response %d: got uid %d, payload %.8x; want %v", n, m.UID, m.Payload, want)
			}
		}
		if got, want := s.seen(), []int{5, 1, 3}; !slices.Equal(got, want) {
			t.Errorf("requests per store call = %v, want %v", got, want)
		}
		// This ADD would wait forever if an earlier request for the same session ID were stuck in the queue.
		c.want(wire.OK, wire.OpAdd, add("id", "data", time.Hour))
	})
}

// TestJoinedWritesTimeOut checks that queued writes whose deadline has passed are not executed and do not stay in
// flight.
func TestJoinedWritesTimeOut(t *testing.T) { testutil.Bubble(t, testJoinedWritesTimeOut) }

func testJoinedWritesTimeOut(t *testing.T) {
	s, i := startSequencer(t, server.Limits{RequestTimeout: 50 * time.Millisecond})
	s.ignoreContext = true
	c := i.dial(t)
	const n = 20
	for k := range n {
		c.send(uint32(k), wire.OpRemove, []byte("id"))
	}
	for range n {
		if m := c.recv(); len(m.Payload) != 1 || wire.Status(m.Payload[0]) != wire.Disconnected {
			t.Errorf("request %d: got %.8x, want Disconnected", m.UID, m.Payload)
		}
	}
	close(s.gates["id"])
	testutil.Eventually(t, "no request is in flight", func() bool { return i.Stats().InFlight == 0 })
	// Tolerate one store call with several writes: the server may have combined other writes with the first write
	// before their deadline passed.
	if lists := s.seen(); len(lists) > 1 {
		t.Errorf("requests per store call = %v, want at most one call", lists)
	}
}

// gatedRecords is a record store whose calls block until the test releases them.
type gatedRecords struct {
	store.Func
	memory *store.Memory
	calls  chan string // receives the list of operations in each store call
	gate   chan int
}

func newGatedRecords(t testing.TB) *gatedRecords {
	s := &gatedRecords{memory: newMemory(t), calls: make(chan string, 100), gate: make(chan int)}
	s.Func = func(ctx context.Context, r *store.Request) store.Result {
		s.calls <- fmt.Sprint(r.Op)
		<-s.gate
		return store.Do(ctx, s.memory, r)
	}
	return s
}

func (s *gatedRecords) Change(ctx context.Context, rs []*store.Request) (results []store.Result) {
	var ops []store.Op
	for _, r := range rs {
		ops = append(ops, r.Op)
	}
	s.calls <- fmt.Sprint(ops)
	<-s.gate
	for _, r := range rs {
		results = append(results, store.Do(ctx, s.memory, r))
	}
	return results
}

// TestRecordsOfSessionsOnly checks that a request for a Redis or memcached key fails with Disconnected if the store
// supports only TLS sessions. The test hides this limitation from the server by wrapping the store in a store.Func, so
// the request reaches the store.
func TestRecordsOfSessionsOnly(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		sessions := slowPath{newMemory(t)}
		c := start(t, "unix", server.Config{Store: store.Func(func(ctx context.Context, r *store.Request) store.Result {
			return store.Do(ctx, sessions, r)
		})}).dial(t)
		c.r = wire.NewReader(c.Conn, wire.Responses.WithState())
		c.want(wire.Disconnected, codec.OpLoad, codec.AppendLoad(nil, []byte("key"), true))
		c.want(wire.OK, wire.OpAdd, add("id", "data", time.Hour))
	})
}

// TestJoinedRecordRequests checks how the server combines queued requests for one key:
//   - Consecutive writes go to the store in one call, but get separate responses.
//   - Consecutive identical reads share one store call.
func TestJoinedRecordRequests(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newGatedRecords(t)
		i := start(t, "unix", server.Config{Store: s, Limits: server.Limits{RequestTimeout: testTimeout}})
		c := i.dial(t)
		c.r = wire.NewReader(c.Conn, wire.Responses.WithState())
		key := []byte("key")
		put := func(value string, cond wire.Condition) []byte {
			return append(codec.AppendStore(nil, key, &wire.Record{Value: []byte(value)}, cond), value...)
		}
		load := func(value bool) []byte { return codec.AppendLoad(nil, key, value) }
		asked := []struct {
			op      wire.Op
			payload []byte
			status  wire.Status
			value   string
		}{
			{codec.OpStore, put("one", wire.Condition{}), wire.OK, ""},
			{codec.OpStore, put("two", wire.Condition{If: wire.IfVersion, Version: 12345}), wire.OtherVersion, ""},
			{codec.OpErase, codec.AppendErase(nil, key, wire.Condition{}), wire.OK, ""},
			{codec.OpStore, put("three", wire.Condition{If: wire.IfPresent}), wire.NotOK, ""},
			{codec.OpStore, put("four", wire.Condition{If: wire.IfAbsent}), wire.OK, ""},
			{codec.OpLoad, load(true), wire.OK, "four"},
			{codec.OpLoad, load(true), wire.OK, "four"},
			{codec.OpLoad, load(false), wire.OK, ""},
			{codec.OpStore, put("five", wire.Condition{}), wire.OK, ""},
			{codec.OpLoad, load(true), wire.OK, "five"},
		}
		for n, a := range asked {
			c.send(uint32(n), a.op, a.payload)
			if n == 0 {
				<-s.calls // wait until the first request reaches the store, so that it is not batched
			}
		}
		i.waitForStats(t, "all requests have arrived", func(s server.Stats) bool {
			return s.InFlight == int64(len(asked))
		})
		close(s.gate)
		var versions []uint64
		for n, a := range asked {
			m := c.recv()
			if m.UID != uint32(n) || wire.Status(m.Payload[0]) != a.status {
				t.Fatalf("response %d: got uid %d, status %v; want %v", n, m.UID, wire.Status(m.Payload[0]), a.status)
			}
			switch {
			case a.op == codec.OpLoad:
				r, err := codec.ParseLoaded(m.Payload)
				if string(r.Value) != a.value || err != nil || r.Version != versions[len(versions)-1] {
					t.Errorf("response %d: got %+v, %v; want %q at version %d", n, r, err, a.value, versions)
				}
			case a.op == codec.OpStore && a.status == wire.OK:
				version, err := codec.ParseStored(m.Payload)
				if err != nil || len(versions) > 0 && version <= versions[len(versions)-1] {
					t.Errorf("response %d: got version %d after %d, %v; want a higher version", n, version, versions,
						err)
				}
				versions = append(versions, version)
			}
		}
		close(s.calls)
		var calls []string
		for ops := range s.calls {
			calls = append(calls, ops)
		}
		want := []string{fmt.Sprint([]store.Op{store.Put, store.Erase, store.Put, store.Put}), fmt.Sprint(store.Load),
			fmt.Sprint(store.Load), fmt.Sprint(store.Put), fmt.Sprint(store.Load)}
		if !slices.Equal(calls, want) {
			t.Errorf("store calls = %v, want %v", calls, want)
		}
	})
}
