package proxy_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// TestAsksConnectedServersAgain loses the only server that has reported the ID of a new cluster.
func TestAsksConnectedServersAgain(t *testing.T) {
	unknown := clusterid.Info{Unknown: true}
	withClusters(t, "new cluster", []clusterid.Info{ours, unknown, unknown}, func(w *testEnv) {
		w.open(proxy.Config{})
		// Stop between two periodic reports. On the fake clock, a report could otherwise have the time of the failure.
		w.wantRequestsAt("a", 500*time.Millisecond)
		for _, f := range w.servers[1:] {
			f.freeze() // as during an election
			f.report(ours)
			time.AfterFunc(100*time.Millisecond, f.thaw)
		}
		w.servers[0].stop()
		w.want(wire.NotOK, wire.OpHave, "id")
	})
}

// A narrowConn loses its first large write and all that follows, as TCP does on a path with a wrong MTU.
type narrowConn struct {
	net.Conn
	stalled bool
}

func (c *narrowConn) Write(b []byte) (int, error) {
	if c.stalled = c.stalled || len(b) > 1400; c.stalled {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestLeavesPathThatPassesOnlySmallRequests(t *testing.T) {
	withClusters(t, "MTU", []clusterid.Info{ours}, func(w *testEnv) {
		narrow := proxy.Server{Name: "narrow", Dial: func(ctx context.Context) (net.Conn, error) {
			c, err := w.servers[0].dial(ctx)
			return &narrowConn{Conn: c}, err
		}}
		w.open(proxy.Config{Servers: []proxy.Server{narrow}})
		synctest.Sleep(5 * time.Second)
		w.wantUsed("narrow")
		for i := range byte(20) {
			// These servers have no request IDs, so the writes on the two stalled connections fail.
			if err := w.Add(w.t.Context(), []byte{i}, make([]byte, 2000), time.Hour); i >= 2 {
				testutil.OK(w.t, err)
			}
			synctest.Sleep(time.Second)
		}
	})
}
