package proxy_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// silentWithin is the time within which the proxy must retry a request on the next server if the active server does not
// respond. It is well below the default request timeout of 3 s.
const silentWithin = 1200 * time.Millisecond

func TestServerDies(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		testServerDies(t, w, nil)
		if s := w.Status(); s.Unknown != 0 || s.Again != 4 {
			t.Errorf("unexpected status: %+v", s)
		}
	})
}

// TestServerOfFirstReleaseDies checks that writes in flight fail with Disconnected when the active server dies, if the
// servers run an old release that cannot deduplicate retries.
func TestServerOfFirstReleaseDies(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		withoutRequestIDs(w.servers...)
		testServerDies(t, w, wire.Disconnected)
		if s := w.Status(); s.Unknown != 2 || s.Again != 2 {
			t.Errorf("unexpected status: %+v", s)
		}
	})
}

// testServerDies kills the server in use while reads and writes are in flight. It checks that the reads succeed on the
// next server. The parameter writes is the error that each write must return.
func testServerDies(t *testing.T, w *testEnv, writes error) {
	w.want(nil, wire.OpAdd, "x")
	w.want(nil, wire.OpAdd, "old")
	a, b := w.servers[0], w.servers[1]
	a.freeze() // freeze the server, so that the next requests stay in flight
	add, get := w.begin(wire.OpAdd, "y"), w.begin(wire.OpGet, "x")
	remove, have := w.begin(wire.OpRemove, "old"), w.begin(wire.OpHave, "x")
	a.takeOps()
	b.takeOps()
	a.stop()
	(<-get).want(t, nil, 0)
	(<-have).want(t, nil, 0)
	(<-add).want(t, writes, 0)
	(<-remove).want(t, writes, 0)
	asked := b.takeOps()
	if sent := slices.Contains(asked, wire.OpAdd) || slices.Contains(asked, wire.OpRemove); sent != (writes == nil) {
		t.Errorf("the second server received unexpected operations: %v", asked)
	}
	w.wantUsed("b")
	for _, op := range allOps {
		var want error
		if op == wire.OpHave {
			want = wire.NotOK // the preceding REMOVE deleted the session
		}
		(<-w.begin(op, "z")).want(t, want, 0)
	}
}

func TestServerFreezes(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		w.want(nil, wire.OpAdd, "old")
		w.servers[0].freeze()
		get, remove := w.begin(wire.OpGet, "x"), w.begin(wire.OpRemove, "old")
		(<-get).want(t, nil, silentWithin)
		(<-remove).want(t, nil, silentWithin)
		w.wantUsed("b")
		w.want(nil, wire.OpAdd, "old")

		w.servers[0].thaw()
		synctest.Sleep(time.Minute)
		w.wantUsed("a")
		(<-w.begin(wire.OpHave, "old")).want(t, nil, 0) // the delayed REMOVE was not applied a second time
	})
}

// TestStandbyFreezes checks that the proxy detects a frozen standby server before it needs that server.
func TestStandbyFreezes(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		w.servers[1].freeze()
		synctest.Sleep(5 * time.Second)
		if s := w.Status().Servers[1]; s.State != proxy.Down || !strings.Contains(s.Error, "no response") {
			t.Errorf("the frozen standby is %v: %s", s.State, s.Error)
		}
		w.servers[0].stop()
		(<-w.begin(wire.OpHave, "x")).want(t, wire.NotOK, 0)
		w.wantUsed("c")
	})
}

func TestOnlyServerFreezes(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		for range 10 {
			synctest.Sleep(proxy.DefaultTimeout) // give the server time to become ready
			w.servers[0].freeze()
			var under []<-chan outcome
			for _, op := range allOps {
				under = append(under, w.begin(op, "x"))
			}
			for _, o := range under {
				(<-o).want(t, wire.Disconnected, silentWithin)
			}
			for range 100 {
				(<-w.begin(wire.OpGet, "x")).want(t, wire.Disconnected, 0)
			}
			w.servers[0].thaw() // the pending connection attempt now succeeds immediately
			synctest.Wait()
			(<-w.begin(wire.OpGet, "x")).want(t, wire.NotOK, 0)
		}
	})
}

func TestFirstChoiceReturns(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		synctest.Sleep(2 * time.Minute)
		a.stop()
		w.want(nil, wire.OpAdd, "x")
		w.wantUsed("b")

		gate := make(chan struct{})
		b.set(func(_ wire.Op, id []byte) action {
			if string(id) == "slow" {
				<-gate
			}
			return serve
		})
		slow := w.begin(wire.OpAdd, "slow")
		a.start()
		// Wait until the proxy switches back to server a, while the slow write is still in flight on server b.
		for w.used() != "a" {
			w.want(nil, wire.OpGet, "x")
			synctest.Sleep(10 * time.Millisecond)
		}
		close(gate)
		(<-slow).want(t, nil, proxy.DefaultTimeout)
		a.takeOps()
		w.want(nil, wire.OpGet, "x")
		if asked := a.takeOps(); len(asked) != 1 {
			t.Errorf("the preferred server received %v, want one request", asked)
		}
		a.stop()
		(<-w.begin(wire.OpGet, "x")).want(t, nil, 0)
	})
}

// TestFlappingFirstChoice checks that the proxy returns less and less often to a preferred server that keeps failing.
func TestFlappingFirstChoice(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a := w.servers[0]
		moves, last := 0, ""
		for range 5 * 60 {
			a.start()
			synctest.Sleep(900 * time.Millisecond)
			w.want(wire.NotOK, wire.OpHave, "x")
			if name := w.used(); name != last {
				moves, last = moves+1, name
			}
			a.stop()
			synctest.Sleep(100 * time.Millisecond)
			w.want(wire.NotOK, wire.OpHave, "x")
		}
		if moves > 10 {
			t.Errorf("the active server changed %d times, want at most 10", moves)
		}
		a.start()
		synctest.Sleep(time.Minute)
		w.wantUsed("a")
	})
}

// TestElection checks that the proxy neither fails over nor retries requests while all servers wait for a leader
// election.
func TestElection(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		over := make(chan struct{})
		for _, f := range w.servers {
			f.set(func(wire.Op, []byte) action { <-over; return serve })
		}
		get, add := w.begin(wire.OpGet, "x"), w.begin(wire.OpAdd, "y")
		for range 180 {
			synctest.Sleep(10 * time.Millisecond)
			w.wantUsed("a")
		}
		close(over)
		(<-get).want(t, nil, 1800*time.Millisecond)
		(<-add).want(t, nil, 1800*time.Millisecond)
		for i, f := range w.servers {
			if n := f.connCount(); n != 1 {
				t.Errorf("server %d accepted %d connections, want 1", i, n)
			}
			if asked := f.takeOps(); i > 0 && len(asked) > 0 {
				t.Errorf("standby server %d received %v, want no requests", i, asked)
			}
		}
		w.wantUsed("a")
	})
}

// TestNoLeaderForLong checks that requests fail immediately once the cluster has had no leader for about the request
// timeout, and that they succeed again when the cluster recovers.
func TestNoLeaderForLong(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		for round := range 3 {
			over := make(chan struct{})
			for _, f := range w.servers {
				f.set(func(wire.Op, []byte) action {
					select {
					case <-over:
						return serve
					// Give up after 2 s, as dc_server does with its default -timeout.
					case <-time.After(2 * time.Second):
						return refuse
					}
				})
			}
			// Check that several consecutive requests wait for about one timeout in total, not for one timeout each.
			began := time.Now()
			for time.Since(began) < 2500*time.Millisecond {
				for _, op := range allOps {
					(<-w.begin(op, "x")).want(t, wire.Disconnected, proxy.DefaultTimeout)
				}
			}
			if d := time.Since(began); d > proxy.DefaultTimeout+500*time.Millisecond {
				t.Errorf("round %d: the requests took %v in total, want about one timeout", round, d)
			}
			for range 100 {
				for _, op := range allOps {
					(<-w.begin(op, "x")).want(t, wire.Disconnected, 0)
				}
				synctest.Sleep(100 * time.Millisecond)
			}
			close(over) // the pending health check now succeeds immediately
			synctest.Sleep(200 * time.Millisecond)
			w.want(nil, wire.OpGet, "x")
			synctest.Sleep(time.Minute)
			w.wantUsed("a")
		}
	})
}

// TestServersThatComeAndGo checks a broken server that restarts repeatedly and never serves a request. Requests must
// fail immediately throughout, instead of waiting for a timeout after each restart.
func TestServersThatComeAndGo(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		a := w.servers[0]
		a.set(func(wire.Op, []byte) action { time.Sleep(2 * time.Second); return refuse })
		synctest.Sleep(proxy.DefaultTimeout)
		for range 5 {
			synctest.Sleep(proxy.DefaultTimeout)
			(<-w.begin(wire.OpGet, "x")).want(t, wire.Disconnected, 0)
			a.stop()
			a.start()
		}
		a.set(nil)
		synctest.Sleep(time.Minute)
		w.want(wire.NotOK, wire.OpGet, "x")
	})
}

// TestMinority checks that the proxy leaves a server that is partitioned from its cluster, and returns to it after the
// partition heals.
func TestMinority(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		a := w.servers[0]
		a.set(func(wire.Op, []byte) action { time.Sleep(2 * time.Second); return refuse })
		get, add := w.begin(wire.OpGet, "x"), w.begin(wire.OpAdd, "y")
		(<-get).want(t, nil, silentWithin)
		(<-add).want(t, nil, silentWithin)
		w.wantUsed("b")
		w.want(nil, wire.OpGet, "x")
		synctest.Sleep(time.Minute)
		w.wantUsed("b")
		a.set(nil)
		synctest.Sleep(time.Minute)
		w.wantUsed("a")
	})
}

// TestServerLeaves checks that the proxy avoids a server for a while after the server announces its shutdown, even
// though the server still accepts connections.
func TestServerLeaves(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		synctest.Sleep(2 * time.Minute)
		w.wantUsed("a")
		w.servers[0].sayFarewell()
		synctest.Sleep(10 * time.Second)
		w.wantUsed("b")
		synctest.Sleep(time.Minute)
		w.wantUsed("a")
	})
}

// TestServerRestarts checks that the proxy stops avoiding a server once its announced shutdown is over.
func TestServerRestarts(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		synctest.Sleep(2 * time.Minute)
		for _, step := range []func(){w.servers[0].sayFarewell, w.servers[0].stop} {
			step()
			synctest.Sleep(500 * time.Millisecond)
			w.wantUsed("b")
		}
		w.servers[0].start()
		synctest.Sleep(3 * time.Second)
		w.wantUsed("a")
	})
}

// TestServerRefuses checks that the proxy fails over from a server that immediately responds with Disconnected, and
// that no read fails in the meantime.
func TestServerRefuses(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		w.servers[0].set(func(wire.Op, []byte) action { return refuse })
		(<-w.begin(wire.OpGet, "x")).want(t, nil, 0)
		(<-w.begin(wire.OpAdd, "y")).want(t, wire.Disconnected, 0)
		synctest.Sleep(time.Second)
		w.wantUsed("b")
		(<-w.begin(wire.OpAdd, "y")).want(t, nil, 0)

		// When no server is ready, the client receives Disconnected.
		w.servers[1].set(func(wire.Op, []byte) action { return refuse })
		for range 1000 {
			(<-w.begin(wire.OpGet, "x")).want(t, wire.Disconnected, 0)
		}
		w.servers[0].set(nil)
		synctest.Sleep(2 * time.Second)
		(<-w.begin(wire.OpGet, "x")).want(t, nil, 0)
	})
}

// TestLargeResponse checks that the proxy does not fail over or reconnect while a response is arriving slowly.
func TestLargeResponse(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		a := w.servers[0]
		w.want(nil, wire.OpAdd, "large")
		a.set(func(op wire.Op, _ []byte) action {
			if op == wire.OpGet {
				return slowly
			}
			return serve
		})
		(<-w.begin(wire.OpGet, "large")).want(t, nil, proxy.DefaultTimeout)
		w.wantUsed("a")
		if asked := a.takeOps(); len(asked) != 2 || a.connCount() != 1 {
			t.Errorf("server received %v on %d connections, want 2 requests on 1", asked, a.connCount())
		}
	})
}

// TestDeadConnection checks that the proxy replaces a silent connection if a new connection to the same server works.
func TestDeadConnection(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		f := w.servers[0]
		f.mu.Lock()
		f.silentUpTo = f.made
		f.mu.Unlock()
		get, add := w.begin(wire.OpGet, "x"), w.begin(wire.OpAdd, "y")
		(<-get).want(t, nil, silentWithin)
		(<-w.begin(wire.OpGet, "x")).want(t, nil, 0)
		(<-add).want(t, nil, silentWithin)
		synctest.Sleep(time.Second)
		if n := f.connCount(); n != 2 {
			t.Errorf("unexpected number of connections: %d", n)
		}
	})
}

func TestMalformedResponses(t *testing.T) {
	for name, wrong := range map[string]action{
		"two bytes": twoBytes, "operation": wrongOp, "garbage": garbage, "close": closeConn,
	} {
		t.Run(name, func(t *testing.T) {
			withProxy(t, 2, func(t *testing.T, w *testEnv) {
				w.want(nil, wire.OpAdd, "x")
				w.servers[0].set(func(_ wire.Op, id []byte) action {
					if len(id) == healthCheckIDLen {
						return serve
					}
					return wrong
				})
				(<-w.begin(wire.OpHave, "x")).want(t, nil, 0)
				synctest.Wait()
				w.wantUsed("b")
				for range 20 {
					synctest.Sleep(30 * time.Second)
					w.want(nil, wire.OpHave, "x")
				}
				if n := w.servers[0].connCount(); n > 22 {
					t.Errorf("unexpected number of connections: %d", n)
				}
			})
		})
	}
}

// TestForeignServer checks that the proxy does not use a server that speaks another protocol.
func TestForeignServer(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.servers[0].set(func(wire.Op, []byte) action { return garbage })
		synctest.Sleep(time.Minute)
		w.wantUsed("b")
		(<-w.begin(wire.OpHave, "x")).want(t, wire.NotOK, 0)
	})
}

// TestSlowResponses checks that the proxy does not resend requests to a server that is merely slow.
func TestSlowResponses(t *testing.T) {
	withProxy(t, 2, func(t *testing.T, w *testEnv) {
		w.want(nil, wire.OpAdd, "x")
		for _, f := range w.servers {
			f.takeOps()
			f.set(func(wire.Op, []byte) action { time.Sleep(450 * time.Millisecond); return serve })
		}
		for range 10 {
			(<-w.begin(wire.OpGet, "x")).want(t, nil, 450*time.Millisecond)
			(<-w.begin(wire.OpAdd, "x")).want(t, wire.MatchingSession, 450*time.Millisecond)
		}
		if n := len(w.servers[0].takeOps()); n != 20 {
			t.Errorf("the server received %d requests, want 20", n)
		}
		w.wantUsed("a")
	})
}

// TestPeerPortIsNamed checks a proxy that is mistakenly pointed at a node's Raft port instead of its client port. The
// error in Proxy.Status must explain the mistake.
func TestPeerPortIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				var m wire.Message
				if wire.NewReader(theirs, wire.Requests).Read(&m) == nil {
					m.Response, m.Payload = true, []byte(wire.PeerPort)
					theirs.Write(wire.AppendMessage(nil, &m))
				}
			}()
			return ours, nil
		}
		p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Name: "peer", Dial: dial}}})
		testutil.OK(t, err)
		defer p.Close()
		synctest.Wait()
		if s := p.Status().Servers[0]; s.State != proxy.Down || s.Error != wire.PeerPort {
			t.Errorf("server is %v with error %q, want down with the peer port error", s.State, s.Error)
		}
	})
}
