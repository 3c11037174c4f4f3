package client

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// withFirstConn returns a connection handler that runs first for the first connection, and responds OK on all others.
// The channel is closed when the client closes the first connection.
func withFirstConn(first func(*peer)) (serve func(*peer), closed <-chan struct{}) {
	var used atomic.Bool
	done := make(chan struct{})
	return func(p *peer) {
		if used.Swap(true) {
			respondAlways("\x00")(p)
			return
		}
		first(p)
		neverRespond(p)
		close(done)
	}, done
}

func neverRespond(p *peer) { _, _ = io.Copy(io.Discard, p.nc) }

// startLongWrite starts a write that may take an hour, and returns a channel for its result.
func startLongWrite(t *testing.T, c *Client) <-chan error {
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		result <- c.Remove(ctx, []byte("id"))
	}()
	synctest.Wait()
	return result
}

// TestLeavesSilentConnection checks that the client reconnects, however its calls on a dead connection have ended.
func TestLeavesSilentConnection(t *testing.T) {
	id := []byte("id")
	for name, call := range map[string]func(context.Context, *Client) error{
		"timeout":              func(ctx context.Context, c *Client) error { return c.Have(ctx, id) },
		"capability discovery": func(ctx context.Context, c *Client) error { return c.CheckWide(ctx) },
		"cancellation": func(ctx context.Context, c *Client) error {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Millisecond, cancel)
			return c.Remove(ctx, id)
		},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			serve, closed := withFirstConn(neverRespond)
			c, _ := newClient(t, serve)
			if call(t.Context(), c) == nil {
				t.Fatal("a call succeeded without a response")
			}
			synctest.Sleep(maxSilence)
			testutil.OK(t, c.Remove(t.Context(), id))
			<-closed
		})
	}
}

// TestLongCallOutlivesRetirement checks that a slow write gets its response after new calls have left its connection.
func TestLongCallOutlivesRetirement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serve, closed := withFirstConn(func(p *peer) {
			slow := p.request()
			p.request()
			time.Sleep(time.Minute)
			p.respond(slow, "\x00")
		})
		c, _ := newClient(t, serve)
		long := startLongWrite(t, c)
		wantErrors(t, c.Have(t.Context(), []byte("id")), ErrTimeout)
		synctest.Sleep(maxSilence)
		if err := c.Have(t.Context(), []byte("id")); err != nil {
			t.Errorf("a call after the silence: %v", err)
		}
		testutil.OK(t, <-long)
		testutil.Returns(t, "waiting for the old connection to close", func() { <-closed })
	})
}

// TestKeepsHealthyConnection checks that neither idleness nor a single slow call makes the client reconnect.
func TestKeepsHealthyConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, func(p *peer) {
			p.request()
			respondAlways("\x00")(p)
		})
		synctest.Sleep(time.Minute)
		startLongWrite(t, c)
		synctest.Sleep(time.Minute)
		testutil.OK(t, c.Have(t.Context(), []byte("id")))
		if n := s.dialled(); n != 1 {
			t.Errorf("got %d connections, want 1", n)
		}
	})
}

// TestRetiredConnections checks that a frozen server costs a bounded number of connections, and that Close ends the
// calls on all of them.
func TestRetiredConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, neverRespond)
		var calls []<-chan error
		for range 4 * maxRetired {
			calls = append(calls, startLongWrite(t, c))
			synctest.Sleep(2 * maxSilence)
		}
		if n := s.dialled(); n != 1+maxRetired {
			t.Errorf("got %d connections, want %d", n, 1+maxRetired)
		}
		testutil.OK(t, c.Close())
		for _, call := range calls {
			wantErrors(t, <-call, ErrClosed, ErrLost)
		}
	})
}
