package proxy_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// twin returns an environment like w whose proxy is the twin of w's proxy.
func (w *testEnv) twin() *testEnv {
	twin := *w
	twin.Proxy = access.PasswordTwinOf(w.Proxy).(*proxy.Proxy)
	synctest.Wait()
	return &twin
}

func TestTwinStaysWithItsParentsCluster(t *testing.T) {
	// A proxy that started now would choose the two nodes of the other cluster.
	withOurCluster(t, "the other cluster has become the majority", func(w *testEnv, _, b, c *fakeServer) {
		b.restartIn(theirs)
		c.restartIn(theirs)
		synctest.Sleep(time.Minute)
		w.twin().wantRequestsAt("a", time.Minute)
	})
	withOurCluster(t, "the parent follows a recovered cluster", func(w *testEnv, a, b, c *fakeServer) {
		twin := w.twin()
		a.stop()
		b.stop()
		c.restartIn(recovered)
		twin.wantRequestsAt("", 2*time.Second)
		synctest.Sleep(time.Minute)
		w.wantRequestsAt("c", time.Second)
		twin.wantRequestsAt("c", time.Second)
	})
	withClusters(t, "a standalone node gets members", []clusterid.Info{standalone(ours.ID)}, func(w *testEnv) {
		w.open(proxy.Config{})
		synctest.Sleep(700 * time.Millisecond) // The two proxies ask for the cluster at different times.
		twin := w.twin()
		synctest.Sleep(3500 * time.Millisecond)
		w.servers[0].report(ours)
		for range 100 {
			synctest.Sleep(20 * time.Millisecond)
			twin.wantUsed("a")
		}
	})
}

func TestTwinHasItsParentsServers(t *testing.T) {
	withOurCluster(t, "new list", func(w *testEnv, a, b, _ *fakeServer) {
		twin := w.twin()
		testutil.OK(t, w.SetServers([]proxy.Server{b.server()}))
		synctest.Sleep(time.Minute)
		twin.wantRequestsAt("b", time.Second)
		if a.open.Load() != 0 || b.open.Load() != 2 {
			t.Errorf("the servers have %d and %d connections, want 0 and 2", a.open.Load(), b.open.Load())
		}
	})
}

func TestTwinIsClosedWithItsParent(t *testing.T) {
	for name, isEarlier := range map[string]bool{"an earlier twin": true, "a later twin": false} {
		withOurCluster(t, name, func(w *testEnv, a, _, _ *fakeServer) {
			if isEarlier {
				w.twin().want(nil, wire.OpAdd, "id")
			}
			w.Close()
			w.twin().want(wire.Disconnected, wire.OpHave, "id")
			if n := a.open.Load(); n != 0 {
				t.Errorf("%d connections are open", n)
			}
		})
	}
}

func TestStatusCoversTheTwin(t *testing.T) {
	withClusters(t, "a server has room for one connection", []clusterid.Info{ours, ours}, func(w *testEnv) {
		a, b := w.servers[0], w.servers[1]
		var isFull atomic.Bool
		dial := func(ctx context.Context) (net.Conn, error) {
			if isFull.Load() {
				return nil, errors.New("no room")
			}
			return a.dial(ctx)
		}
		var err error
		w.Proxy, err = proxy.New(proxy.Config{Servers: []proxy.Server{{Name: "a", Dial: dial}, b.server()}})
		testutil.OK(t, err)
		defer w.Close()
		synctest.Sleep(time.Minute)
		w.wantUsed("a")

		isFull.Store(true)
		twin := w.twin()
		synctest.Sleep(time.Minute)
		if got := w.Status().Servers[0]; got.State != proxy.Down || got.Error != "no room" {
			t.Errorf("the server that the twin cannot reach has the status %+v", got)
		}
		w.wantUsed("b")

		b.stop()
		twin.want(wire.Disconnected, wire.OpHave, "id")
		synctest.Sleep(time.Minute)
		if got := w.Status().Refused; got != 1 {
			t.Errorf("the proxy counts %d refused requests, want the twin's", got)
		}
	})
}
