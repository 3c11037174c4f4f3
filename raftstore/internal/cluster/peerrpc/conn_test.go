package peerrpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/wire/client"
)

// A slowNetwork is a fake network whose Dial takes a fixed time, unless its context is done first.
type slowNetwork struct {
	after  time.Duration
	fails  error
	dialed atomic.Int32
	open   atomic.Int32
}

func (*slowNetwork) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

func (n *slowNetwork) Dial(ctx context.Context, _ string) (net.Conn, error) {
	n.dialed.Add(1)
	select {
	case <-time.After(n.after):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if n.fails != nil {
		return nil, n.fails
	}
	ours, theirs := net.Pipe()
	n.open.Add(1)
	go func() {
		_, _ = io.Copy(io.Discard, theirs)
		n.open.Add(-1)
	}()
	return ours, nil
}

// A getResult holds the results of Peers.get and how long the call took.
type getResult struct {
	conn *client.Conn
	err  error
	took time.Duration
}

// noID returns an empty server ID, for tests that do not need one.
func noID() serverid.ID { return "" }

// peerAt returns a Peer that matches any server at address.
func peerAt(address string) peernet.Peer { return peernet.Peer{Address: address} }

// getAsync calls p.get in a new goroutine with the timeout within, and returns a channel that receives the result.
func getAsync(p *Peers, to string, within time.Duration) <-chan getResult {
	c := make(chan getResult, 1)
	began := time.Now()
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		conn, err := p.get(ctx, peerAt(to))
		c <- getResult{conn, err, time.Since(began)}
	}()
	synctest.Wait()
	return c
}

// TestDialIsShared checks that concurrent callers share one dial, and that the first caller's short timeout does not
// affect the other callers.
func TestDialIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{after: 900 * time.Millisecond}
		p := New(n, nil, noID)
		defer p.Close()
		short, long := getAsync(p, "a", 50*time.Millisecond), getAsync(p, "a", time.Hour)
		if p.live(peerAt("a")) != nil {
			t.Error("live returned a connection while the dial was in flight")
		}
		if g := <-short; g.err != context.DeadlineExceeded || g.took != 50*time.Millisecond {
			t.Errorf("%v after %v, with 50 ms", g.err, g.took)
		}
		g := <-long
		if g.err != nil || g.took != n.after {
			t.Fatalf("%v after %v", g.err, g.took)
		}
		again := <-getAsync(p, "a", time.Hour)
		if again.conn != g.conn || p.live(peerAt("a")) != g.conn || n.dialed.Load() != 1 {
			t.Errorf("%d attempts to connect", n.dialed.Load())
		}
		g.conn.Abort(io.EOF)
		if next := <-getAsync(p, "a", time.Hour); next.err != nil || next.conn == g.conn || n.dialed.Load() != 2 {
			t.Errorf("after it was lost: %v, %d attempts to connect", next.err, n.dialed.Load())
		}
	})
}

// TestConnectedIgnoresEarlierRefusal checks that a peer that has just started is not reported as dead. It may already
// be the leader, and its followers would depose it.
func TestConnectedIgnoresEarlierRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{fails: syscall.ECONNREFUSED}
		p := New(n, nil, noID)
		defer p.Close()
		if _, err := p.Connected(t.Context(), peerAt("a")); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("before the peer starts: got %v, want ECONNREFUSED", err)
		}
		n.fails = nil
		_, err := p.Connected(t.Context(), peerAt("a"))
		testutil.OK(t, err)
	})
}

func TestDialFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{after: time.Millisecond, fails: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}}
		p := New(n, nil, noID)
		defer p.Close()
		// Only the first of the three calls may dial, because the other two follow within redialPause.
		for i := range 3 {
			if g := <-getAsync(p, "a", time.Hour); !errors.Is(g.err, syscall.ECONNREFUSED) || n.dialed.Load() != 1 {
				t.Errorf("call %d: %v after %d attempts", i, g.err, n.dialed.Load())
			}
		}
		synctest.Sleep(redialPause)
		n.after, n.fails = time.Hour, nil
		if g := <-getAsync(p, "a", 2*time.Hour); g.err == nil || g.took != dialTimeout {
			t.Errorf("%v after %v, want an error after %v", g.err, g.took, dialTimeout)
		}
	})
}

// TestDropDuringDial checks that Drop immediately fails the requests that wait for a dial, and that the connection is
// closed when the dial completes.
func TestDropDuringDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{after: 900 * time.Millisecond}
		p := New(n, nil, noID)
		defer p.Close()
		p.Drop(peerAt("nobody"))
		waits, began := getAsync(p, "a", time.Hour), time.Now()
		p.Drop(peerAt("a"))
		if g := <-waits; !errors.Is(g.err, errOtherLeader) || time.Since(began) != 0 {
			t.Errorf("%v after %v", g.err, time.Since(began))
		}
		synctest.Sleep(n.after)
		if p.live(peerAt("a")) != nil || n.open.Load() != 0 {
			t.Errorf("%d connections are open", n.open.Load())
		}
		g := <-getAsync(p, "a", time.Hour)
		if g.err != nil {
			t.Fatal(g.err)
		}
		p.Drop(peerAt("a"))
		if err := g.conn.Err(); !errors.Is(err, errOtherLeader) {
			t.Errorf("the connection: %v", err)
		}
	})
}

func TestPeersClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{}
		p := New(n, nil, noID)
		open := <-getAsync(p, "open", time.Hour)
		n.after = 900 * time.Millisecond
		waits, began := getAsync(p, "a", time.Hour), time.Now()
		p.Close()
		if g := <-waits; g.err == nil || time.Since(began) != 0 {
			t.Errorf("%v after %v", g.err, time.Since(began))
		}
		if open.conn.Err() == nil {
			t.Error("a connection is open")
		}
		if _, err := p.get(context.Background(), peerAt("a")); err != errs.ErrClosed {
			t.Errorf("after close: %v", err)
		}
		var gotErr error
		p.Term(context.Background(), peerAt("a"), func(_ uint64, err error) { gotErr = err })
		if gotErr != errs.ErrClosed {
			t.Errorf("Term after Close: got %v, want ErrClosed", gotErr)
		}
		synctest.Wait()
		if n.open.Load() != 0 {
			t.Errorf("%d connections are left", n.open.Load())
		}
		p.Close()
	})
}

// TestPeersAreBounded checks that old connections are closed when the number of peers exceeds maxConns.
func TestPeersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &slowNetwork{}
		p := New(n, nil, noID)
		for i := range maxConns + 1 {
			if g := <-getAsync(p, fmt.Sprint(i), time.Hour); g.err != nil {
				t.Fatal(g.err)
			}
		}
		synctest.Wait()
		if n.open.Load() != 1 {
			t.Errorf("%d connections are open", n.open.Load())
		}
		n.after = time.Minute
		old := p.connFor(peerAt("old"))
		old.close() // Close the peerConn while the test still holds it, as an eviction from the connection table would.
		if conn, a, err := p.liveOrDial(old, peerAt("old")); conn != nil || a != nil || err != errAbandoned {
			t.Errorf("%v, %v, %v", conn, a, err)
		}
		p.Close()
		synctest.Wait()
		if n.open.Load() != 0 {
			t.Errorf("%d connections are left", n.open.Load())
		}
	})
}

// TestPeersCloseWaits checks that Close does not return until the background goroutines have finished.
func TestPeersCloseWaits(t *testing.T) { testutil.Bubble(t, testPeersCloseWaits) }

func testPeersCloseWaits(t *testing.T) {
	p := New(&slowNetwork{fails: io.EOF}, nil, noID)
	asked, let, closed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	p.Term(context.Background(), peerAt("a"), func(uint64, error) {
		close(asked)
		<-let
	})
	<-asked
	go func() {
		p.Close()
		close(closed)
	}()
	testutil.WaitedFor(t, closed, let)
}

// TestSilentConnectionIsReplaced checks that new requests avoid a connection that accepts bytes but never responds, and
// that a long request may still finish there.
func TestSilentConnectionIsReplaced(t *testing.T) {
	for name, end := range map[string]func(*Peers, context.CancelFunc){
		"the request ends":   func(_ *Peers, cancel context.CancelFunc) { cancel() },
		"the leader changes": func(p *Peers, _ context.CancelFunc) { p.Drop(peerAt("a")) },
		"the node stops":     func(p *Peers, _ context.CancelFunc) { p.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := New(&slowNetwork{}, nil, noID)
				defer p.Close()
				get := func() *client.Conn {
					g := <-getAsync(p, "a", time.Second)
					testutil.OK(t, g.err)
					return g.conn
				}
				first := get()
				synctest.Sleep(time.Minute)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go p.roundTrip(ctx, peerAt("a"), OpTerm, nil)
				synctest.Sleep(9 * time.Second)
				if get() != first {
					t.Fatal("the connection was replaced too early")
				}
				synctest.Sleep(time.Second)
				if get() == first {
					t.Fatal("the silent connection is still in use")
				}
				synctest.Sleep(time.Minute)
				if err := first.Err(); err != nil {
					t.Fatalf("the request in flight was interrupted: %v", err)
				}
				end(p, cancel)
				synctest.Sleep(2 * time.Second)
				if first.Err() == nil {
					t.Error("the silent connection is still open")
				}
			})
		})
	}
}
