package proxy_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// eraseRecord sends a request for a record, and returns the names of the servers that have received it.
func (w *testEnv) eraseRecord() (names string) {
	for _, f := range w.servers {
		f.set(func(op wire.Op, _ []byte) action {
			if op == codec.OpErase {
				return reject(wire.NotOK)
			}
			return serve
		})
		f.takeOps()
	}
	_ = w.Erase(w.t.Context(), []byte("login"), wire.Condition{}) // Only the receiver matters.
	for _, f := range w.servers {
		if len(f.takeOps()) > 0 {
			names += f.name
		}
	}
	return names
}

func (w *testEnv) wantRecordsAt(name string) {
	w.t.Helper()
	if got := w.eraseRecord(); got != name {
		w.t.Fatalf("a request for a record went to %q, want %q", got, name)
	}
}

// wantNoRecords checks the reason why the server with index i gets no records.
func (w *testEnv) wantNoRecords(i int, want string) {
	w.t.Helper()
	if got := w.Status().Servers[i].NoRecords; !strings.Contains(got, want) || want == "" && got != "" {
		w.t.Errorf("server %d has the reason %q, want %q", i, got, want)
	}
}

func TestRecordsStayWithTheFirstStandaloneNode(t *testing.T) {
	for name, second := range map[string]clusterid.Info{"standalone": standalone(8), "in memory": withoutID} {
		withClusters(t, name, []clusterid.Info{standalone(7), second}, func(w *testEnv) {
			w.open(proxy.Config{})
			w.wantRecordsAt("a")
			w.wantNoRecords(0, "")
			w.wantNoRecords(1, "unrelated to the standalone node a")
			for range 5 { // Each failure would double the failback delay.
				w.servers[0].stop()
				synctest.Wait()
				w.wantRecordsAt("")
				w.wantRequestsAt("b", time.Second)
				w.servers[0].start()
				synctest.Sleep(proxy.DefaultRetry)
				w.wantRecordsAt("a")
			}
			if n := strings.Count(w.log.String(), "unrelated"); n != 1 {
				w.t.Errorf("the proxy has logged the mistake %d times", n)
			}
		})
	}
}

func TestRecordsWaitForTheFirstStandaloneNode(t *testing.T) {
	nodes := []clusterid.Info{standalone(7), standalone(8), standalone(9)}
	withClusters(t, "its restart", nodes, func(w *testEnv) {
		w.open(proxy.Config{})
		w.servers[0].stop()
		synctest.Wait()
		time.AfterFunc(time.Second, w.servers[0].start)
		w.wantRecordsAt("a")
	})
	withClusters(t, "its first response", nodes, func(w *testEnv) {
		w.servers[0].freeze()
		w.open(proxy.Config{})
		w.wantUsed("b")
		time.AfterFunc(time.Second, w.servers[0].thaw)
		w.wantRecordsAt("a")
	})
	withClusters(t, "its first health check", nodes, func(w *testEnv) {
		w.servers[0].freeze()
		w.open(proxy.Config{})
		w.servers[0].set(func(op wire.Op, _ []byte) action {
			if op == codec.OpErase {
				return reject(wire.NotOK)
			}
			time.Sleep(200 * time.Millisecond)
			return serve
		})
		time.AfterFunc(time.Second, w.servers[0].thaw)
		if err := w.Erase(w.t.Context(), []byte("login"), wire.Condition{}); err != wire.NotOK {
			w.t.Errorf("got %v, want the first node's response", err)
		}
	})
}

func TestRecordsAreNotRetriedAtAnotherStandaloneNode(t *testing.T) {
	for name, fault := range map[string]action{"refused": refuse, "closed": closeConn, "dropped": drop} {
		withClusters(t, name, []clusterid.Info{standalone(7), standalone(8)}, func(w *testEnv) {
			w.open(proxy.Config{})
			w.servers[0].set(func(wire.Op, []byte) action { return fault })
			w.want(wire.Disconnected, wire.Op(store.Load), "login")
			if ops := w.servers[1].takeOps(); len(ops) > 0 {
				w.t.Errorf("the second node has received %v", ops)
			}
		})
	}
}

func TestProxyStartsWhileTheFirstServerIsDown(t *testing.T) {
	withClusters(t, "standalone", []clusterid.Info{standalone(7), standalone(8)}, func(w *testEnv) {
		w.servers[0].stop()
		w.open(proxy.Config{})
		w.wantRequestsAt("b", time.Minute)
		w.wantRecordsAt("")
		w.wantNoRecords(1, "a is listed before it")
		testutil.OK(w.t, w.SetServers([]proxy.Server{w.servers[1].server()}))
		w.wantRecordsAt("b")
	})
}

func TestRecordsFailOverBetweenOtherServers(t *testing.T) {
	for name, servers := range map[string][]clusterid.Info{
		"a cluster":               {ours, ours},
		"proxies":                 {withoutID, withoutID},
		"one node, two addresses": {standalone(7), standalone(7)},
	} {
		withClusters(t, name, servers, func(w *testEnv) {
			w.open(proxy.Config{})
			w.servers[0].stop()
			synctest.Wait()
			w.wantRecordsAt("b")
			w.wantNoRecords(1, "")
		})
	}
}

// A remoteConn seems to come from another machine.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP("192.0.2.1")} }

func TestProxyNamesTheFlagThatItsServerLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 0)
		s, err := server.New(server.Config{Store: w.store, LocalRecords: true})
		testutil.OK(t, err)
		defer s.Close()
		w.open(proxy.Config{Servers: []proxy.Server{{Name: "a", Dial: func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go s.ServeConn(remoteConn{theirs})
			return ours, nil
		}}}})
		w.wantNoRecords(0, "-insecure-clients")
		w.want(nil, wire.OpAdd, "id")
		if w.Status().UsesRecords || strings.Contains(w.log.String(), "-insecure-clients") {
			t.Error("a proxy for TLS sessions complains")
		}
		if _, err := w.Load(t.Context(), []byte("login"), true); !errors.Is(err, wire.Denied) {
			t.Errorf("Load returns %v, want Denied", err)
		}
		if !w.Status().UsesRecords || !strings.Contains(w.log.String(), "-insecure-clients") {
			t.Error("the proxy does not name the flag")
		}
	})
}
