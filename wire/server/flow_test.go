package server_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestOutOfOrder checks that responses are sent as soon as they are ready, not in request order.
func TestOutOfOrder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := newGateStore(t, "slow")
		c := start(t, "unix", server.Config{Store: store}).dial(t)
		c.send(1, wire.OpHave, []byte("slow"))
		const n = 300
		for uid := range uint32(n) {
			c.send(uid+2, wire.OpHave, fmt.Appendf(nil, "id%d", uid))
		}
		seen := make(map[uint32]bool)
		for range n {
			m := c.recv()
			if m.UID < 2 || m.UID >= n+2 || seen[m.UID] {
				t.Fatalf("unexpected response uid %d", m.UID)
			}
			seen[m.UID] = true
		}
		store.gates["slow"] <- 1
		if m := c.recv(); m.UID != 1 {
			t.Errorf("last response has uid %d, want 1", m.UID)
		}
	})
}

// TestProxyConnectionKeepsReading checks that the server keeps serving a proxy's connection while many or large
// requests on that connection wait for the store.
func TestProxyConnectionKeepsReading(t *testing.T) {
	fronttest.Slowly(t, func(t *testing.T, _ *fronttest.Slow, as store.Records) {
		limits := server.Limits{RequestTimeout: testTimeout}
		c := start(t, "unix", server.Config{Store: as, Limits: limits}).dial(t)
		c.askFarewell(codec.StateOpsWatch)
		put := func(uid uint32, size int) {
			payload := codec.AppendStore(nil, fmt.Append(nil, uid), new(wire.Record), wire.Condition{})
			c.send(uid, codec.OpStore, append(payload, make([]byte, size)...))
		}
		put(100, wire.MaxValue)
		c.want(wire.NotOK, wire.OpHave, []byte("a"))
		for uid := range uint32(600) {
			put(101+uid, 1)
		}
		c.want(wire.NotOK, wire.OpHave, []byte("a"))
	})
}

// TestManyLargeValues checks that proxies that request many large values at once receive all the values, even if the
// proxies read slowly. Small responses must not wait behind all the large responses, and the buffered response bytes
// must stay within Limits.MaxUntaken.
func TestManyLargeValues(t *testing.T) {
	testutil.Large(t)
	for _, c := range []struct {
		kind          string
		proxies, size int
	}{
		{"prompt", 1, wire.MaxValue}, {"waiting", 1, wire.MaxValue / 4}, {"async", 1, wire.MaxValue / 4},
		{"prompt", 1, 60 << 10}, {"waiting", 1, 60 << 10}, {"async", 1, 60 << 10},
		{"waiting", 20, wire.MaxValue / 4}, {"async", 20, wire.MaxValue / 4},
		{"keyspace", 1, wire.MaxValue / 4}, {"keyspace", 20, wire.MaxValue / 4},
	} {
		t.Run(fmt.Sprintf("%s %d %d", c.kind, c.proxies, c.size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { manyValues(t, c.kind, c.proxies, c.size) })
		})
	}
}

func manyValues(t *testing.T, kind string, proxies, size int) {
	const keys, all, limit = 20, 60, 4 << 20
	m := store.NewMemory(0)
	defer m.Close()
	for k := range keys {
		_, err := m.Put(t.Context(), fmt.Append(nil, k), wire.Record{Value: make([]byte, size)}, wire.Condition{})
		testutil.OK(t, err)
	}
	var as store.Store = m
	if kind != "keyspace" {
		as = fronttest.Wrap(m)[slices.Index([]string{"prompt", "waiting", "async"}, kind)]
	}
	s, err := server.New(server.Config{Store: as, Limits: server.Limits{MaxUntaken: limit, RequestTimeout: time.Hour}})
	testutil.OK(t, err)
	defer s.Close()
	var conns []*client
	for range proxies {
		ours, theirs := net.Pipe()
		defer ours.Close()
		go s.ServeConn(theirs)
		c := &client{t, ours, wire.NewReader(ours, wire.Responses.WithState())}
		c.askFarewell(codec.StateOpsWatch)
		conns = append(conns, c)
	}
	many := uint32(all / proxies)
	var requests []byte
	for uid := range many {
		key := fmt.Append(nil, uid%keys)
		one := request(uid, codec.OpLoad, codec.AppendLoad(nil, key, true))
		if kind == "keyspace" {
			one = request(uid, codec.OpRead, codec.AppendName([]byte{1}, 0, string(key)))
		}
		requests = append(requests, one...)
	}
	requests = append(requests, request(many, wire.OpHave, []byte("a"))...)
	var wg sync.WaitGroup
	for _, c := range conns {
		go c.Write(requests)
		wg.Go(func() {
			for n := range int(many) + 1 {
				time.Sleep(time.Millisecond)
				if untaken := s.Stats().Untaken; untaken > limit {
					t.Errorf("%d response bytes are buffered, more than the limit", untaken)
				}
				var m wire.Message
				switch err := c.r.Read(&m); {
				case err != nil:
					t.Errorf("read failed after %d responses: %v", n, err)
					return
				case m.UID != many && len(m.Payload) < size:
					t.Errorf("response %d is too short: %d bytes", m.UID, len(m.Payload))
				case m.UID == many && n*size > limit:
					t.Errorf("the small response was delayed behind %d large responses", n)
				}
			}
		})
	}
	wg.Wait()
}

// TestLargeValuesInOrder checks that requests for one key stay in order when large responses are delayed by a slow
// client.
func TestLargeValuesInOrder(t *testing.T) {
	testutil.Large(t)
	for kind := range 3 {
		synctest.Test(t, func(t *testing.T) {
			m := store.NewMemory(0)
			defer m.Close()
			limits := server.Limits{RequestTimeout: time.Hour, MaxUntaken: 4 << 20}
			s, err := server.New(server.Config{Store: fronttest.Wrap(m)[kind], Limits: limits})
			testutil.OK(t, err)
			defer s.Close()
			ours, theirs := net.Pipe()
			defer ours.Close()
			go s.ServeConn(theirs)
			c := &client{t, ours, wire.NewReader(ours, wire.Responses.WithState())}
			c.askFarewell(codec.StateOpsWatch)
			const many, size = 300, 64 << 10
			go func() {
				for uid := range uint32(many) {
					key := fmt.Append(nil, uid%3)
					if uid/3%6 == 0 {
						r := wire.Record{Value: make([]byte, size+uid/18)}
						payload := codec.AppendStore(nil, key, &r, wire.Condition{})
						ours.Write(request(uid, codec.OpStore, append(payload, r.Value...)))
					} else {
						ours.Write(request(uid, codec.OpLoad, codec.AppendLoad(nil, key, true)))
					}
				}
			}()
			for range many {
				synctest.Sleep(time.Millisecond)
				m := c.recv()
				if m.Op != codec.OpLoad {
					continue
				}
				if r, err := codec.ParseLoaded(m.Payload); err != nil || len(r.Value) != size+int(m.UID/18) {
					t.Errorf("kind %d: load %d returned %d bytes, %v", kind, m.UID, len(r.Value), err)
				}
			}
		})
	}
}

// TestLargeValuesTimeOut checks that a request fails with Disconnected if no output buffer space is available before
// its deadline, and that it leaks no resources.
func TestLargeValuesTimeOut(t *testing.T) {
	for kind := range 3 {
		synctest.Test(t, func(t *testing.T) {
			m := store.NewMemory(0)
			defer m.Close()
			_, err := m.Put(t.Context(), []byte("a"), wire.Record{Value: make([]byte, wire.MaxValue)}, wire.Condition{})
			testutil.OK(t, err)
			s, err := server.New(server.Config{Store: fronttest.Wrap(m)[kind]})
			testutil.OK(t, err)
			defer s.Close()
			ours, theirs := net.Pipe()
			go s.ServeConn(theirs)
			c := &client{t, ours, wire.NewReader(ours, wire.Responses.WithState())}
			c.askFarewell(codec.StateOpsWatch)
			const many = 20
			for uid := range uint32(many) {
				c.send(uid, codec.OpLoad, codec.AppendLoad(nil, []byte("a"), true))
			}
			synctest.Sleep(3 * time.Second)
			var late int
			for range many {
				if m := c.recv(); len(m.Payload) == 1 && wire.Status(m.Payload[0]) == wire.Disconnected {
					late++
				}
			}
			if late == 0 || late == many {
				t.Errorf("kind %d: %d of %d requests timed out, want some but not all", kind, late, many)
			}
			ours.Close()
			synctest.Wait()
			if s := s.Stats(); s.InFlight != 0 || s.Held != 0 || s.Untaken != 0 {
				t.Errorf("kind %d: resources leaked: %+v", kind, s)
			}
		})
	}
}

// TestSameIDInOrder checks that requests for one ID on one connection take effect in the order in which they were sent.
func TestSameIDInOrder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := newGateStore(t, "a")
		c := start(t, "unix", server.Config{Store: store}).dial(t)
		c.send(1, wire.OpAdd, add("a", "one", time.Minute))
		c.send(2, wire.OpAdd, add("a", "two", time.Minute))
		c.send(3, wire.OpGet, []byte("a"))
		c.send(4, wire.OpRemove, []byte("a"))
		c.send(5, wire.OpGet, []byte("a"))
		c.send(6, wire.OpHave, []byte("b"))
		if m := c.recv(); m.UID != 6 {
			t.Errorf("request %d overtook an earlier request for the same ID", m.UID)
		}
		for i, want := range []string{"\x00", "\x65", "one", "\x00", "\x01"} {
			store.gates["a"] <- 1
			if m := c.recv(); m.UID != uint32(i+1) || string(m.Payload) != want {
				t.Errorf("response %d: got uid %d, payload %q; want payload %q", i+1, m.UID, m.Payload, want)
			}
		}
	})
}

// TestSameIDInOrderAcrossPaths checks that a GET waits for an earlier, blocked ADD with the same session ID, even
// though the store could serve the GET immediately.
func TestSameIDInOrderAcrossPaths(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := nonBlockingGets{newGateStore(t, "a")}
		c := start(t, "unix", server.Config{Store: store}).dial(t)
		c.send(1, wire.OpAdd, add("a", "one", time.Minute))
		if id := <-store.entered; id != "a" {
			t.Fatal(id)
		}
		c.send(2, wire.OpGet, []byte("a"))
		c.send(3, wire.OpGet, []byte("b"))
		if m := c.recv(); m.UID != 3 {
			t.Errorf("request %d overtook an earlier request for the same ID", m.UID)
		}
		store.gates["a"] <- 1
		store.gates["a"] <- 1
		for _, want := range []string{"\x00", "one"} {
			if m := c.recv(); string(m.Payload) != want {
				t.Errorf("uid %d: %q, want %q", m.UID, m.Payload, want)
			}
		}
		c.send(4, wire.OpGet, []byte("a"))
		store.gates["a"] <- 1
		if m := c.recv(); string(m.Payload) != "one" {
			t.Errorf("%q", m.Payload)
		}
	})
}

type nonBlockingGets struct{ *gateStore }

func (nonBlockingGets) NonBlocking(op store.Op) bool { return op == store.Get }

// TestOrderUnderLoad sends many requests for a few IDs, and checks each response against a sequential model.
func TestOrderUnderLoad(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := start(t, "unix", server.Config{Store: slowPath{newMemory(t)}}).dial(t)
		const n, ids = 5000, 7
		want := make([]wire.Status, n)
		var there [ids]bool
		go func() {
			for uid := range n {
				k := uid % ids
				id := fmt.Sprint("id", k)
				switch (uid / ids) % 4 {
				case 0, 1:
					c.Write(request(uint32(uid), wire.OpAdd, add(id, "data", time.Minute)))
				case 2:
					c.Write(request(uint32(uid), wire.OpHave, []byte(id)))
				case 3:
					c.Write(request(uint32(uid), wire.OpRemove, []byte(id)))
				}
			}
		}()
		for uid := range n {
			k := uid % ids
			switch (uid / ids) % 4 {
			case 0, 1:
				if there[k] {
					want[uid] = wire.MatchingSession
				}
				there[k] = true
			case 3:
				there[k] = false
			}
		}
		for range n {
			if m := c.recv(); wire.Status(m.Payload[0]) != want[m.UID] {
				t.Fatalf("uid %d: %v, want %v", m.UID, wire.Status(m.Payload[0]), want[m.UID])
			}
		}
	})
}

// TestRequestTimeout checks that a request fails with Disconnected after RequestTimeout, even if the store ignores its
// context. A request queued behind the stuck request must fail at its own deadline and never reach the store.
func TestRequestTimeout(t *testing.T) { testutil.Bubble(t, testRequestTimeout) }

func testRequestTimeout(t *testing.T) {
	for _, deaf := range []bool{false, true} {
		store := newGateStore(t, "stuck")
		store.ignoreContext = deaf
		i := start(t, "unix", server.Config{Store: store, Limits: server.Limits{RequestTimeout: 50 * time.Millisecond}})
		c := i.dial(t)
		c.send(1, wire.OpHave, []byte("stuck"))
		c.send(2, wire.OpAdd, add("stuck", "data", time.Minute))
		for uid := range uint32(2) {
			if m := c.recv(); m.UID != uid+1 || wire.Status(m.Payload[0]) != wire.Disconnected {
				t.Errorf("uid %d: got %v, want Disconnected", m.UID, m.Payload)
			}
		}
		c.want(wire.NotOK, wire.OpHave, []byte("free"))
		if deaf {
			store.gates["stuck"] <- 1 // let the first call return; its result must be discarded
			testutil.Eventually(t, "the second request is skipped", func() bool { return i.Stats().InFlight == 0 })
			var calls []string
			for len(store.entered) > 0 {
				calls = append(calls, <-store.entered)
			}
			if !slices.Equal(calls, []string{"stuck", "free"}) {
				t.Errorf("store calls = %q, want stuck and free", calls)
			}
		}
		c.want(wire.NotOK, wire.OpHave, []byte("free"))
		s := i.Stats()
		if s.Answered(wire.OpHave, wire.Disconnected) != 1 || s.Answered(wire.OpAdd, wire.Disconnected) != 1 {
			t.Errorf("unexpected response counts: %+v", s)
		}
		if log := i.log.String(); log != "" {
			t.Errorf("unexpected log output: %s", log)
		}
	}
}

// TestContext checks that the store's context has a deadline of RequestTimeout after the request's arrival, for both
// blocking and non-blocking stores.
func TestContext(t *testing.T) {
	for _, prompt := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store := &contextStore{prompt: prompt}
			s, err := server.New(server.Config{Store: store, Limits: server.Limits{RequestTimeout: time.Second}})
			testutil.OK(t, err)
			ours, theirs := net.Pipe()
			go s.ServeConn(theirs)
			c := &client{t, ours, wire.NewReader(ours, wire.Responses)}
			began := time.Now()
			c.want(wire.Disconnected, wire.OpHave, []byte("a"))
			if took := time.Since(began); took != time.Second {
				t.Errorf("response took %v, want 1s", took)
			}
			synctest.Wait() // wait for the store call, which may return after the response is sent
			if deadline, ok := store.ctx.Deadline(); !ok || !deadline.Equal(began.Add(time.Second)) {
				t.Errorf("Deadline() = %v, %v; want 1s, true", deadline.Sub(began), ok)
			}
			if err := store.ctx.Err(); err != context.DeadlineExceeded {
				t.Errorf("context error after the timeout = %v, want DeadlineExceeded", err)
			}
			if store.derived != context.DeadlineExceeded {
				t.Errorf("derived context error = %v, want DeadlineExceeded", store.derived)
			}
			c.want(wire.OK, wire.OpRemove, []byte("a"))
			if err := store.ctx.Err(); err != context.Canceled {
				t.Errorf("context error after a completed call = %v, want Canceled", err)
			}
			select {
			case <-store.ctx.Done():
			default:
				t.Error("the context is not done after the call")
			}
			ours.Close()
			s.Close()
		})
	}
}

// contextStore records the context of its last call. Its Have method blocks until that context is done.
type contextStore struct {
	store.Store
	prompt  bool
	ctx     context.Context
	derived error
}

func (s *contextStore) NonBlocking(store.Op) bool { return s.prompt }

func (s *contextStore) Have(ctx context.Context, _ []byte) error {
	s.ctx = ctx
	derived, cancel := context.WithCancel(ctx)
	defer cancel()
	<-derived.Done()
	s.derived = derived.Err()
	return ctx.Err()
}

func (s *contextStore) Remove(ctx context.Context, _ []byte) error {
	s.ctx = ctx
	return ctx.Err()
}

// TestMaxInFlight checks that the server stops reading a connection that has MaxInFlight requests in flight, until one
// of them completes.
func TestMaxInFlight(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := newGateStore(t, "a", "b", "c", "d")
		i := start(t, "unix", server.Config{Store: store, Limits: server.Limits{MaxInFlight: 2}})
		c := i.dial(t)
		for uid, id := range []string{"a", "b", "c", "d"} {
			c.send(uint32(uid), wire.OpHave, []byte(id))
		}
		open := []string{<-store.entered, <-store.entered}
		if slices.Sort(open); !slices.Equal(open, []string{"a", "b"}) {
			t.Fatalf("started requests = %q, want a and b", open)
		}
		i.dial(t).want(wire.NotOK, wire.OpHave, []byte("x")) // other connections are not blocked
		if id := <-store.entered; id != "x" {
			t.Errorf("third request to reach the store is %q, want x", id)
		}
		if n := i.Stats().InFlight; n != 2 {
			t.Errorf("unexpected number of requests in flight: %d", n)
		}
		for uid, id := range []string{"a", "b", "c", "d"} {
			store.gates[id] <- 1
			if m := c.recv(); m.UID != uint32(uid) {
				t.Errorf("uid %d, want %d", m.UID, uid)
			}
		}
	})
}

// TestMaxRequests checks that a request over the MaxRequests limit fails immediately with Disconnected.
func TestMaxRequests(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := newGateStore(t, "a", "b")
		i := start(t, "unix", server.Config{Store: store, Limits: server.Limits{MaxRequests: 2}})
		c, other := i.dial(t), i.dial(t)
		c.send(1, wire.OpHave, []byte("a"))
		c.send(2, wire.OpHave, []byte("b"))
		<-store.entered
		<-store.entered
		other.want(wire.Disconnected, wire.OpHave, []byte("x"))
		if s := i.Stats(); s.Overloaded != 1 || s.InFlight != 2 {
			t.Errorf("unexpected statistics: %+v", s)
		}
		store.gates["a"] <- 1
		c.recv()
		testutil.Eventually(t, "a slot is free", func() bool { return i.Stats().InFlight == 1 })
		other.want(wire.NotOK, wire.OpHave, []byte("x"))
		store.gates["b"] <- 1
		c.recv()
	})
}

// TestShutdown checks that Shutdown responds to every request that has arrived, refuses new connections and closes
// existing connections.
func TestShutdown(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		for _, network := range networks {
			store := newGateStore(t, "a")
			i := start(t, network, server.Config{Store: store})
			idle := i.dial(t)
			idle.want(wire.NotOK, wire.OpHave, []byte("b"))
			<-store.entered
			var clients []*client
			const n = 20
			for range n {
				c := i.dial(t)
				c.send(1, wire.OpHave, []byte("a"))
				c.send(2, wire.OpAdd, add("a", "data", time.Minute)) // queued behind the first request
				clients = append(clients, c)
			}
			for range n {
				<-store.entered
			}
			done := make(chan error)
			go func() { done <- i.Shutdown(context.Background()) }()
			idle.wantClosed()
			if nc, err := system.Current().Dial(t.Context(), i.addr.Network(), i.addr.String()); err == nil {
				nc.Close()
				t.Error("the listener is still open after Shutdown")
			}
			select {
			case err := <-done:
				t.Fatalf("Shutdown returned with requests in flight: %v", err)
			default:
			}
			for range 2 * n {
				store.gates["a"] <- 1
			}
			for _, c := range clients {
				for uid := range uint32(2) {
					if m := c.recv(); m.UID != uid+1 {
						t.Errorf("uid %d, want %d", m.UID, uid+1)
					}
				}
				c.wantClosed()
				c.Close()
			}
			testutil.OK(t, <-done)
			if s := i.Stats(); s.Connections != 0 || s.InFlight != 0 {
				t.Errorf("unexpected statistics: %+v", s)
			}
		}
	})
}

// TestShutdownAnswersBurst checks that Shutdown responds to every request of a burst that has already reached the
// server's socket.
func TestShutdownAnswersBurst(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		i := start(t, "unix", server.Config{})
		var wg sync.WaitGroup
		const burst = 100
		for range 8 {
			c := i.dial(t)
			c.want(wire.NotOK, wire.OpHave, []byte("a"))
			var b []byte
			for uid := range uint32(burst) {
				b = append(b, request(uid, wire.OpHave, []byte("a"))...)
			}
			c.write(b) // the whole burst is now in the socket buffer
			wg.Go(func() {
				for range burst {
					var m wire.Message
					if err := c.r.Read(&m); err != nil {
						t.Errorf("a request was dropped: %v", err)
						return
					}
				}
			})
		}
		testutil.OK(t, i.Shutdown(context.Background()))
		wg.Wait()
	})
}

// TestShutdownBound checks that Shutdown returns when its context is canceled. It also checks that Close cancels the
// store calls and waits for them, and that both methods may be called repeatedly.
func TestShutdownBound(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := newGateStore(t, "a")
		i := start(t, "unix", server.Config{Store: store, Limits: server.Limits{RequestTimeout: time.Hour}})
		c := i.dial(t)
		c.send(1, wire.OpHave, []byte("a"))
		<-store.entered
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error)
		go func() { done <- i.Shutdown(ctx) }()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Shutdown: %v", err)
		}
		c.wantClosed()
		for range 2 {
			testutil.OK(t, i.Close())
		}
		if n := i.Stats().InFlight; n != 0 {
			t.Errorf("%d requests in flight after Close, want 0", n)
		}
		testutil.OK(t, i.Shutdown(context.Background()))
	})
}
