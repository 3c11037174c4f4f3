package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestResponsesInAnyOrder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		const n = 50
		out := make([]<-chan result, n)
		for i := range out {
			out[i] = doAsync(t.Context(), c, wire.OpGet, fmt.Sprint("id", i))
		}
		reqs := make([]wire.Message, n)
		for i := range reqs {
			reqs[i] = p.request()
		}
		for i := n - 1; i >= 0; i-- {
			p.respond(reqs[i], "data of "+string(reqs[i].Payload))
		}
		for i := range out {
			if r := <-out[i]; r.err != nil || string(r.payload) != fmt.Sprint("data of id", i) {
				t.Errorf("request %d: %q, %v", i, r.payload, r.err)
			}
		}
		if n := c.InFlight(); n != 0 {
			t.Errorf("%d requests in flight after all were answered", n)
		}
	})
}

func TestManyCallersLargeAndSmall(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{MaxInFlight: 7})
		go p.echo()
		var wg sync.WaitGroup
		for g := range 16 {
			wg.Go(func() {
				for i := range 60 {
					payload := make([]byte, (g*60+i)*97%(wire.MaxPayload+1))
					for j := range payload {
						payload[j] = byte(g ^ i ^ j)
					}
					got, err := c.Do(t.Context(), wire.Op(i%4), payload)
					if err != nil || !bytes.Equal(got, payload) {
						t.Errorf("caller %d request %d of %d bytes: %d bytes, %v", g, i, len(payload), len(got), err)
					}
				}
			})
		}
		wg.Wait()
	})
}

func TestResponseIsCopied(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		go p.echo()
		first, _ := c.Do(t.Context(), wire.OpGet, []byte("the first"))
		for range 10 {
			_, _ = c.Do(t.Context(), wire.OpGet, []byte("another one"))
		}
		if string(first) != "the first" {
			t.Errorf("later requests overwrote the first response: %q", first)
		}
	})
}

func TestContextDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late := doAsync(ctx, c, wire.OpGet, "late")
		m := p.request()
		r := <-late
		wantErrors(t, r.err, ErrTimeout, context.DeadlineExceeded)
		wantNotErrors(t, r.err, ErrNotSent, ErrLost)

		ctx2, cancel2 := context.WithCancel(t.Context())
		quit := doAsync(ctx2, c, wire.OpGet, "quit")
		p.request()
		cancel2()
		r = <-quit
		wantErrors(t, r.err, context.Canceled)
		wantNotErrors(t, r.err, ErrNotSent, ErrLost, ErrTimeout)

		next := doAsync(t.Context(), c, wire.OpGet, "next")
		n := p.request()
		p.respond(m, "too late")
		p.respond(n, "in time")
		if r := <-next; r.err != nil || string(r.payload) != "in time" {
			t.Errorf("after a late response: %q, %v", r.payload, r.err)
		}
	})
}

// TestContextDoneBeforeSend checks that a request that times out while it is queued behind a blocked write fails with
// ErrNotSent and is never sent.
func TestContextDoneBeforeSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{MaxInFlight: 2, WriteTimeout: time.Hour})
		first := doAsync(t.Context(), c, wire.OpGet, "stuck in a write")
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		queued := doAsync(ctx, c, wire.OpGet, "queued")
		synctest.Wait()
		noSlot := doAsync(ctx, c, wire.OpGet, "waiting for its turn")
		_, err := c.Start(wire.OpGet, nil, nil)
		wantErrors(t, err, ErrBusy, ErrNotSent)
		for _, ch := range []<-chan result{queued, noSlot} {
			r := <-ch
			wantErrors(t, r.err, ErrTimeout, ErrNotSent, context.DeadlineExceeded)
		}
		_, err = c.Do(ctx, wire.OpGet, nil)
		wantErrors(t, err, ErrTimeout, ErrNotSent)
		last := doAsync(t.Context(), c, wire.OpGet, "last")
		synctest.Wait()
		for _, payload := range []string{"stuck in a write", "last"} {
			if m := p.request(); string(m.Payload) != payload {
				t.Errorf("sent %q, want %q", m.Payload, payload)
			} else {
				p.respond(m, "yes")
			}
		}
		<-first
		<-last
	})
}

func TestPeerGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		sent := doAsync(t.Context(), c, wire.OpAdd, "sent")
		p.request()
		half := doAsync(t.Context(), c, wire.OpAdd, "half written")
		if _, err := io.ReadFull(p.nc, make([]byte, 5)); err != nil {
			t.Fatal(err)
		}
		queued := doAsync(t.Context(), c, wire.OpAdd, "queued behind it")
		synctest.Wait()
		_ = p.nc.Close()
		for _, ch := range []<-chan result{sent, half} {
			r := <-ch
			wantErrors(t, r.err, ErrLost)
			wantNotErrors(t, r.err, ErrNotSent)
		}
		r := <-queued
		wantErrors(t, r.err, ErrNotSent)
		wantNotErrors(t, r.err, ErrLost)
		<-c.Done()
		_, err := c.Do(t.Context(), wire.OpAdd, nil)
		wantErrors(t, err, ErrNotSent)
		wantErrors(t, c.Err(), c.Err())
	})
}

// TestPartialWrite checks that when a batched write fails partway, the requests that were written fail with ErrLost and
// the others fail with ErrNotSent.
func TestPartialWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		first := doAsync(t.Context(), c, wire.OpAdd, "first")
		synctest.Wait()
		second := doAsync(t.Context(), c, wire.OpAdd, "second")
		synctest.Wait()
		third := doAsync(t.Context(), c, wire.OpAdd, "third")
		synctest.Wait()
		p.respond(p.request(), "ok")
		<-first
		synctest.Wait() // the second and third requests are now being sent in a single write
		if _, err := io.ReadFull(p.nc, make([]byte, framing.Size(len("second")))); err != nil {
			t.Fatal(err)
		}
		_ = p.nc.Close()
		r := <-second
		wantErrors(t, r.err, ErrLost)
		wantNotErrors(t, r.err, ErrNotSent)
		r = <-third
		wantErrors(t, r.err, ErrNotSent)
		wantNotErrors(t, r.err, ErrLost)
	})
}

func TestPeerThatNeverReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newConnPair(t, ConnConfig{WriteTimeout: time.Second})
		r := <-doAsync(t.Context(), c, wire.OpAdd, "x")
		wantErrors(t, r.err, ErrNotSent)
		<-c.Done()
	})
}

func TestTruncatedResponse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		out := doAsync(t.Context(), c, wire.OpGet, "id")
		m := p.request()
		m.Response, m.Payload = true, make([]byte, 3000)
		b := wire.AppendMessage(nil, &m)
		if _, err := p.nc.Write(b[:2500]); err != nil {
			t.Fatal(err)
		}
		_ = p.nc.Close()
		wantErrors(t, (<-out).err, ErrLost, wire.ErrCorrupt, framing.ErrTruncated)
	})
}

func TestCorruptResponses(t *testing.T) {
	for name, spoil := range map[string]func(b []byte) []byte{
		"version":    func(b []byte) []byte { b[1] = 0x12; return b },
		"request":    func(b []byte) []byte { b[4] = 0; return b },
		"class":      func(b []byte) []byte { b[9] = 1; return b },
		"unknown op": func(b []byte) []byte { b[10] = 9; return b },
		"other op":   func(b []byte) []byte { b[10] = byte(wire.OpAdd); return b },
		"short":      func(b []byte) []byte { b[11] = 0; return b },
		"HTTP":       func([]byte) []byte { return []byte("HTTP/1.1 400 Bad Request\r\n") },
		"never sent": func(b []byte) []byte { binary.BigEndian.PutUint32(b[5:], 3); return b },
		"without limit": func(b []byte) []byte {
			b[11] = 0
			return bytes.Repeat(append(b[:12:12], append([]byte{8, 0}, make([]byte, 2048)...)...), 17)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := newConnPair(t, ConnConfig{})
				out := doAsync(t.Context(), c, wire.OpGet, "id")
				m := p.request()
				synctest.Wait()
				writing := doAsync(t.Context(), c, wire.OpGet, "in a write")
				synctest.Wait()
				queued := doAsync(t.Context(), c, wire.OpGet, "queued")
				synctest.Wait()
				m.Response = true
				_, _ = p.nc.Write(spoil(wire.AppendMessage(nil, &m)))
				wantErrors(t, (<-out).err, ErrLost, wire.ErrCorrupt)
				wantErrors(t, (<-writing).err, ErrNotSent, wire.ErrCorrupt)
				wantErrors(t, (<-queued).err, ErrNotSent, wire.ErrCorrupt)
			})
		})
	}
}

func TestCloseDuringUse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		go p.echo()
		var wg sync.WaitGroup
		var answered sync.WaitGroup
		answered.Add(8)
		for range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					_, err := c.Do(t.Context(), wire.OpGet, []byte("x"))
					if i == 0 {
						answered.Done()
					}
					if err != nil {
						wantErrors(t, err, ErrClosed)
						return
					}
				}
			})
		}
		answered.Wait()
		testutil.OK(t, c.Close())
		testutil.OK(t, c.Close())
		wg.Wait()
		wantErrors(t, c.Err(), ErrClosed)
	})
}

func TestStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		got := make(chan string, 10)
		start := func(id string) uint32 {
			uid, err := c.Start(wire.OpGet, []byte(id), func(b []byte, err error) {
				got <- fmt.Sprintf("%s: %s %v", id, b, err)
			})
			testutil.OK(t, err)
			synctest.Wait()
			return uid
		}
		start("a")
		b := start("b")
		gone := start("c")
		for range 3 {
			m := p.request()
			if m.UID == b {
				if canceled, sent := c.Cancel(b); !canceled || !sent {
					t.Errorf("cancel of a sent request: %v, %v", canceled, sent)
				}
			}
			if m.UID != gone {
				p.respond(m, "answer")
			}
		}
		if s := <-got; s != "a: answer <nil>" {
			t.Error(s)
		}
		_ = c.Close()
		if s := <-got; s != "c:  "+ErrLost.Error()+": "+ErrClosed.Error() {
			t.Error(s)
		}
		if canceled, _ := c.Cancel(gone); canceled {
			t.Error("Cancel succeeded for a finished request")
		}
		if len(got) != 0 {
			t.Errorf("called for a canceled request: %s", <-got)
		}
	})
}

func TestSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		synctest.Sleep(time.Hour)
		if s := c.Silence(); s != 0 {
			t.Errorf("Silence() = %v without any request, want 0", s)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		out := doAsync(ctx, c, wire.OpGet, "x")
		m := p.request()
		<-out
		synctest.Sleep(2 * time.Second)
		if s := c.Silence(); s != 3*time.Second {
			t.Errorf("silent for %v, want 3s", s)
		}
		m.Response = true
		response := wire.AppendMessage(nil, &m)
		for i := range response {
			synctest.Sleep(time.Second)
			p.nc.Write(response[i : i+1])
			synctest.Wait()
			link := remote.LinkOf(c)
			if s := c.Silence(); s != 0 || time.Since(link.LastHeard()) != 0 || link.Midway() != (i+1 < len(response)) {
				t.Fatalf("silent for %v after %d bytes of %d, midway: %v", s, i+1, len(response), link.Midway())
			}
		}
	})
}

func TestPollsDoNotAffectSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		c.stateOps.Store(1 + int32(lease.StateOps))
		p.r = wire.NewReader(p.nc, wire.Requests.WithState())
		polled := doAsync(t.Context(), c, lease.OpLease, "")
		poll := p.request()
		synctest.Sleep(time.Second)
		if s := c.Silence(); s != 0 {
			t.Errorf("Silence() = %v with only a poll in flight, want 0", s)
		}
		doAsync(t.Context(), c, wire.OpGet, "x")
		p.request()
		synctest.Sleep(time.Second)
		poll.Response = true
		p.nc.Write(wire.AppendMessage(nil, &poll))
		<-polled
		if s := c.Silence(); s != time.Second {
			t.Errorf("Silence() = %v after the response to the poll, want the age of the other request", s)
		}
	})
}

// TestStuckConnection checks that Close returns even if the server blocks the orderly shutdown of the TLS connection.
func TestStuckConnection(t *testing.T) {
	testutil.LargeButRaced(t)
	ours, theirs := net.Pipe()
	defer theirs.Close()
	nc := testutil.NewStuckTLS(ours)
	c := NewConn(nc, ConnConfig{})
	<-nc.Stuck
	testutil.Returns(t, "closing the connection", func() { c.Close() })
}

func TestRequestAgainstTheRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := newConnPair(t, ConnConfig{})
		_, err := c.Do(t.Context(), codec.UserOps, nil)
		wantErrors(t, err, ErrRequest, ErrNotSent)
		_, err = c.Do(t.Context(), wire.OpAdd, make([]byte, wire.MaxPayload+1))
		wantErrors(t, err, ErrRequest, ErrNotSent)
		if c.InFlight() != 0 || c.Err() != nil {
			t.Error("an invalid request stayed in flight or closed the connection")
		}
	})
}

func TestCustomClass(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		rules := wire.Rules{Response: true, Class: codec.ClassPeer, Ops: 9, MaxPayload: 1 << 20}
		c := NewConn(ours, ConnConfig{Rules: rules})
		defer c.Close()
		requests := rules
		requests.Response = false
		p := &peer{t: t, nc: theirs, r: wire.NewReader(theirs, requests)}
		go p.echo()
		b, err := c.Do(t.Context(), codec.ClassPeer.Op(8), make([]byte, 1<<20))
		if err != nil || len(b) != 1<<20 {
			t.Errorf("%d bytes, %v", len(b), err)
		}
		_ = theirs.Close()
	})
}

// TestFarewellTwice checks that AskFarewell subscribes to the shutdown notice only once, and that a duplicate notice
// from the server is harmless.
func TestFarewellTwice(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		leaving := remote.LinkOf(c).AskFarewell()
		m := p.request()
		p.respond(m, "\x01")
		p.respond(m, "\x02")
		<-leaving
		if again := remote.LinkOf(c).AskFarewell(); again != leaving {
			t.Error("the second AskFarewell returned a different channel")
		}
		p.respond(m, "\x02")
		answered := doAsync(t.Context(), c, wire.OpHave, "id")
		if m = p.request(); string(m.Payload) != "id" {
			t.Errorf("the server was asked for %q", m.Payload)
		}
		p.respond(m, "\x02")
		if r := <-answered; r.err != nil {
			t.Error(r.err)
		}
	})
}
