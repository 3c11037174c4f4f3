package server_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// pipeline sends the same request with the UIDs from first to last, and waits until the server has queued them all. It
// must run in a bubble.
func (c *client) pipeline(first, last uint32, op wire.Op, payload []byte) {
	c.t.Helper()
	var all []byte
	for uid := first; uid <= last; uid++ {
		all = append(all, request(uid, op, payload)...)
	}
	c.write(all)
	synctest.Wait()
}

// wantResponses fails the test unless the next responses have the UIDs from first to last, and the given payload.
func (c *client) wantResponses(first, last uint32, payload []byte) {
	c.t.Helper()
	for uid := first; uid <= last; uid++ {
		if m := c.recv(); m.UID != uid || !bytes.Equal(m.Payload, payload) {
			c.t.Fatalf("got uid %d with %d bytes, want uid %d with the expected payload", m.UID, len(m.Payload), uid)
		}
	}
}

// only returns the request that the server has started. It fails the test unless there is exactly one.
func (s *asyncStore) only() *startedRequest {
	s.t.Helper()
	synctest.Wait()
	if n := len(s.started); n != 1 {
		s.t.Fatalf("%d requests have been started, want 1", n)
	}
	return <-s.started
}

// wantIdle fails the test if a request is still in flight. It must run in a bubble.
func (i *instance) wantIdle(t *testing.T) {
	t.Helper()
	synctest.Wait()
	if n := i.Stats().InFlight; n != 0 {
		t.Errorf("%d requests are still in flight", n)
	}
}

// TestQueuedReadsShareOneCall also checks that no read gets the result of a store call that began before it arrived.
func TestQueuedReadsShareOneCall(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i, async := startAsync(t, "unix", server.Config{})
		c := i.dial(t)
		c.pipeline(1, 200, wire.OpGet, []byte("same"))
		async.only().done.Done(store.Result{Data: []byte("first")})
		c.wantResponses(1, 1, []byte("first"))

		shared := async.only()
		c.pipeline(201, 210, wire.OpGet, []byte("same"))
		shared.done.Done(store.Result{Data: []byte("second")})
		c.wantResponses(2, 200, []byte("second"))

		async.only().done.Done(store.Result{Err: wire.NotOK})
		c.wantResponses(201, 210, []byte{byte(wire.NotOK)})
		i.wantIdle(t)
	})
}

func TestReadsJoinNoOtherRequest(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i, async := startAsync(t, "unix", server.Config{})
		c := i.dial(t)
		ops := []wire.Op{wire.OpGet, wire.OpGet, wire.OpRemove, wire.OpGet, wire.OpHave, wire.OpGet}
		for uid, op := range ops {
			c.send(uint32(uid), op, []byte("same"))
		}
		for uid, want := range []store.Op{store.Get, store.Get, store.Remove, store.Get, store.Have, store.Get} {
			r := async.only()
			if r.op != want {
				t.Fatalf("store call %d has the operation %v, want %v", uid, r.op, want)
			}
			r.done.Done(store.Result{Err: wire.NotOK})
			c.wantResponses(uint32(uid), uint32(uid), []byte{byte(wire.NotOK)})
		}
	})
}

func TestJoinedReadKeepsItsDeadline(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const timeout = 4 * time.Second
		i, async := startAsync(t, "unix", server.Config{Limits: server.Limits{RequestTimeout: timeout}})
		c := i.dial(t)
		c.pipeline(1, 2, wire.OpGet, []byte("same"))
		synctest.Sleep(timeout / 2)
		c.pipeline(3, 3, wire.OpGet, []byte("same"))
		want := time.Now().Add(timeout)
		async.only().done.Done(store.Result{Data: []byte("first")})
		c.wantResponses(1, 1, []byte("first"))

		shared := async.only()
		if !shared.deadline.Equal(want) {
			t.Error("the store call does not have the deadline of the youngest read")
		}
		c.wantResponses(2, 2, []byte{byte(wire.Disconnected)}) // The older read times out by itself.
		shared.done.Done(store.Result{Data: []byte("second")})
		c.wantResponses(3, 3, []byte("second"))
		i.wantIdle(t)
	})
}

// TestJoinedReadsShareNoFailure checks that each read gets an attempt of its own after the shared call has failed.
func TestJoinedReadsShareNoFailure(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i, async := startAsync(t, "unix", server.Config{})
		c := i.dial(t)
		c.pipeline(1, 4, wire.OpGet, []byte("same"))
		for uid := uint32(1); uid <= 2; uid++ {
			async.only().done.Done(store.Result{Err: wire.Disconnected})
			c.wantResponses(uid, uid, []byte{byte(wire.Disconnected)})
		}
		for uid := uint32(3); uid <= 4; uid++ {
			data := fmt.Append(nil, "answer ", uid)
			async.only().done.Done(store.Result{Data: data})
			c.wantResponses(uid, uid, data)
		}
		i.wantIdle(t)
	})
}

// TestJoinedReadsOfSlowClient checks reads whose responses do not all fit in the output buffer, so that the server must
// execute some of them again.
func TestJoinedReadsOfSlowClient(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const reads = 400
		i, async := startAsync(t, "unix", server.Config{})
		c, data := i.dial(t), bytes.Repeat([]byte("x"), wire.MaxPayload)
		c.pipeline(1, reads, wire.OpGet, []byte("same"))
		for len(async.started) > 0 {
			async.only().done.Done(store.Result{Data: data})
			synctest.Wait()
		}
		// The buffer is now full, so not even the first read of this group gets its response.
		c.pipeline(reads+1, reads+3, wire.OpGet, []byte("other"))
		async.only().done.Done(store.Result{Err: wire.NotOK})
		async.only().done.Done(store.Result{Data: data})
		calls := make(chan int)
		go func() {
			n := 0
			for r := range async.started {
				r.done.Done(store.Result{Data: data})
				n++
			}
			calls <- n
		}()
		seen := make(map[uint32]bool)
		for range reads + 3 {
			m := c.recv()
			if seen[m.UID] || m.UID != reads+1 && !bytes.Equal(m.Payload, data) {
				t.Errorf("the response with uid %d is repeated or wrong", m.UID)
			}
			seen[m.UID] = true
		}
		i.wantIdle(t)
		close(async.started)
		if <-calls == 0 {
			t.Error("all responses have fit in the output buffer")
		}
	})
}

// An asyncSequencer is an asynchronous store that could also execute several writes in one call.
type asyncSequencer struct{ *asyncStore }

func (s asyncSequencer) Change(context.Context, []*store.Request) []store.Result {
	panic("Change was called on an asynchronous store")
}

func TestWritesToAsyncStoreAreNotJoined(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		async := &asyncStore{newMemory(t), t, make(chan *startedRequest, 10)}
		c := start(t, "unix", server.Config{Store: asyncSequencer{async}}).dial(t)
		c.pipeline(1, 3, wire.OpRemove, []byte("same"))
		for uid := uint32(1); uid <= 3; uid++ {
			async.only().done.Done(store.Result{})
			c.wantResponses(uid, uid, []byte{byte(wire.OK)})
		}
	})
}

// A gatedKeyspace blocks Read, with which the server asks the store whether CLEAR is allowed, until gate is closed.
type gatedKeyspace struct {
	store.Keyspace
	gate chan struct{}
}

func (s gatedKeyspace) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	<-s.gate
	return s.Keyspace.Read(ctx, names, how)
}

func TestConcurrentClearsAreRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		gated := gatedKeyspace{newMemory(t), make(chan struct{})}
		i := start(t, "unix", server.Config{Store: gated})
		c := i.dial(t)
		c.r = wire.NewReader(c.Conn, wire.Responses.WithState())
		c.pipeline(1, 20, codec.OpClear, nil)
		close(gated.gate)
		c.wantResponses(1, 20, []byte{byte(wire.NotOK)})
		i.wantIdle(t)
	})
}
