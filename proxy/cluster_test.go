package proxy_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// These are the clusters that the fake servers report.
var (
	ours      = clusterid.Info{ID: 1}
	theirs    = clusterid.Info{ID: 2}
	recovered = clusterid.Info{ID: 3, Predecessor: ours.ID, Standalone: true}
	joining   = clusterid.Info{Unknown: true}
	withoutID = clusterid.Info{}
)

func standalone(id clusterid.ID) clusterid.Info { return clusterid.Info{ID: id, Standalone: true} }

func emptied(id clusterid.ID) clusterid.Info {
	return clusterid.Info{ID: id, Standalone: true, Unused: true}
}

// report makes the server report the cluster c from now on, on its open connections too.
func (f *fakeServer) report(c clusterid.Info) {
	f.guide.Store(&codec.Guide{Self: uint64(f.name[0])})
	f.cluster.Store(&c)
}

// restartIn restarts the server as a node of the cluster c.
func (f *fakeServer) restartIn(c clusterid.Info) {
	f.stop()
	f.report(c)
	f.start()
}

// withClusters runs test as a subtest on a fake clock, with one fake server per element of clusters. test must open the
// proxy.
func withClusters(t *testing.T, name string, clusters []clusterid.Info, test func(w *testEnv)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, len(clusters))
			for i, c := range clusters {
				w.servers[i].report(c)
			}
			test(w)
		})
	})
}

// withOurCluster is like withClusters, but opens the proxy on three nodes of one cluster.
func withOurCluster(t *testing.T, name string, test func(w *testEnv, a, b, c *fakeServer)) {
	withClusters(t, name, []clusterid.Info{ours, ours, ours}, func(w *testEnv) {
		w.open(proxy.Config{})
		w.wantRequestsAt("a", time.Second)
		test(w, w.servers[0], w.servers[1], w.servers[2])
	})
}

// wantRequestsAt sends requests for the duration d of the fake clock. It checks that only the named servers receive
// any, and that the last name is the active server in the end. With no names, no server may receive a request.
func (w *testEnv) wantRequestsAt(names string, d time.Duration) {
	w.t.Helper()
	for _, f := range w.servers {
		f.takeOps()
	}
	for end := time.Now().Add(d); time.Now().Before(end); synctest.Sleep(250 * time.Millisecond) {
		_ = w.request(wire.OpHave, "id") // Only the server that receives the request matters.
	}
	for _, f := range w.servers {
		if n := len(f.takeOps()); n > 0 && !strings.Contains(names, f.name) {
			w.t.Fatalf("server %s received %d requests", f.name, n)
		}
	}
	w.wantUsed(names[max(0, len(names)-1):])
}

func TestChoosesAClusterAtStartup(t *testing.T) {
	for _, c := range []struct {
		name     string
		clusters []clusterid.Info
		want     string
	}{
		{"a node of another cluster", []clusterid.Info{theirs, ours, ours}, "b"},
		{"a recovered node", []clusterid.Info{recovered, ours, ours}, "b"},
		{"a standalone node", []clusterid.Info{standalone(7), ours, ours}, "b"},
		{"a server without an ID", []clusterid.Info{withoutID, ours, ours}, "b"},
		{"emptied nodes do not count", []clusterid.Info{emptied(7), emptied(8), recovered}, "c"},
		{"joining nodes do not count", []clusterid.Info{joining, joining, ours}, "c"},
		{"standalone nodes count together", []clusterid.Info{theirs, standalone(7), standalone(8)}, "b"},
		{"servers without an ID count together", []clusterid.Info{theirs, withoutID, withoutID}, "b"},
		{"a tie", []clusterid.Info{standalone(7), theirs, ours}, "b"},
		{"a tie with a recovered node", []clusterid.Info{recovered, ours}, "b"},
	} {
		withClusters(t, c.name, c.clusters, func(w *testEnv) {
			w.open(proxy.Config{})
			w.wantRequestsAt(c.want, time.Minute)
		})
	}
	withClusters(t, "the majority responds late", []clusterid.Info{recovered, ours, ours}, func(w *testEnv) {
		w.servers[1].freeze()
		w.servers[2].freeze()
		w.open(proxy.Config{})
		w.wantRequestsAt("", 2*time.Second)
		w.servers[1].thaw()
		w.servers[2].thaw()
		w.wantRequestsAt("cb", time.Minute)
	})
	withClusters(t, "the majority starts later", []clusterid.Info{standalone(7), ours, ours}, func(w *testEnv) {
		w.servers[1].stop()
		w.servers[2].stop()
		w.open(proxy.Config{})
		w.wantRequestsAt("a", time.Minute)
		w.servers[1].start()
		w.servers[2].start()
		w.wantRequestsAt("acb", time.Minute)
	})
	// A proxy that starts must end up in the same cluster as the proxies that were already running.
	for silence, want := range map[time.Duration]string{5 * time.Second: "acb", time.Minute: "a"} {
		name := "the old cluster returns after " + silence.String()
		withClusters(t, name, []clusterid.Info{recovered, ours, ours}, func(w *testEnv) {
			w.servers[1].stop()
			w.servers[2].stop()
			w.open(proxy.Config{})
			w.wantRequestsAt("a", silence)
			w.servers[1].start()
			w.servers[2].start()
			w.wantRequestsAt(want, time.Minute)
		})
	}
	withClusters(t, "one old server returns", []clusterid.Info{recovered, ours, ours}, func(w *testEnv) {
		w.servers[1].stop()
		w.servers[2].stop()
		w.open(proxy.Config{})
		w.wantRequestsAt("a", 5*time.Second)
		w.servers[1].start()
		w.wantRequestsAt("ab", time.Minute)
	})
}

func TestStaysWithItsCluster(t *testing.T) {
	for name, other := range map[string]clusterid.Info{"another cluster": theirs, "recovered": recovered,
		"emptied": emptied(7), "without an ID": withoutID} {
		withOurCluster(t, name, func(w *testEnv, a, b, c *fakeServer) {
			a.restartIn(other)
			w.wantRequestsAt("b", time.Minute)
			if s := w.Status(); s.Servers[0].State != proxy.Foreign || s.ClusterID != ours.ID.String() ||
				s.Servers[0].ClusterID != other.ID.String() {
				w.t.Errorf("status: %+v", s)
			}
			// A server that cannot serve still belongs to the cluster, and a short outage is no reason to leave.
			b.stop()
			c.set(func(wire.Op, []byte) action { return refuse })
			w.wantRequestsAt("c", time.Second)
			synctest.Sleep(time.Minute)
			w.wantRequestsAt("", time.Second)
			c.stop()
			w.wantRequestsAt("", 5*time.Second)
			b.start()
			a.restartIn(ours)
			w.wantRequestsAt("ba", time.Minute)
			w.Close()
			if n := strings.Count(w.log.String(), "belongs to another cluster"); n != 1 {
				w.t.Errorf("the foreign server was logged %d times, want once", n)
			}
		})
	}
	withOurCluster(t, "one server may still have the data", func(w *testEnv, a, b, c *fakeServer) {
		c.stop()
		a.restartIn(theirs)
		b.restartIn(theirs)
		w.wantRequestsAt("", time.Minute)
	})
	withOurCluster(t, "the cluster has shrunk to one node", func(w *testEnv, a, b, c *fakeServer) {
		c.report(standalone(ours.ID))
		a.restartIn(standalone(7))
		b.restartIn(standalone(8))
		w.wantRequestsAt("c", time.Minute)
	})
	withOurCluster(t, "another process takes over a silent connection", func(w *testEnv, a, _, _ *fakeServer) {
		a.mu.Lock()
		a.silentUpTo = a.made
		a.mu.Unlock()
		a.report(theirs)
		done := w.begin(wire.OpGet, "id")
		a.takeOps()
		(<-done).want(w.t, wire.NotOK, proxy.DefaultTimeout)
		if ops := a.takeOps(); len(ops) > 0 {
			w.t.Errorf("the request was repeated on the other cluster's server")
		}
		w.wantRequestsAt("b", time.Minute)
	})
}

func TestFollowsItsCluster(t *testing.T) {
	withOurCluster(t, "recovered", func(w *testEnv, a, b, c *fakeServer) {
		a.restartIn(recovered)
		w.wantRequestsAt("b", time.Minute)
		b.stop()
		c.stop()
		w.wantRequestsAt("", 9*time.Second)
		w.wantRequestsAt("a", 2*time.Second)
		b.start()
		c.start()
		w.wantRequestsAt("a", time.Minute)
	})
	withOurCluster(t, "a recovered node responds first after an outage", func(w *testEnv, a, b, c *fakeServer) {
		for _, f := range w.servers {
			f.stop()
		}
		synctest.Sleep(time.Minute)
		a.restartIn(recovered)
		for a.connCount() < 2 {
			synctest.Sleep(10 * time.Millisecond)
		}
		b.start()
		w.wantRequestsAt("b", time.Minute)
	})
	for name, next := range map[string][]clusterid.Info{
		"replaced by a cluster":        {theirs, theirs, theirs},
		"replaced by standalone nodes": {emptied(7), emptied(8), emptied(9)},
	} {
		withOurCluster(t, name, func(w *testEnv, _, _, _ *fakeServer) {
			for i, f := range w.servers {
				f.restartIn(next[i])
			}
			w.wantRequestsAt("cba", 15*time.Second)
		})
	}
	withClusters(t, "the list is replaced", []clusterid.Info{ours, ours, ours, theirs, theirs}, func(w *testEnv) {
		w.open(proxy.Config{})
		w.wantRequestsAt("a", time.Minute)
		if err := w.SetServers([]proxy.Server{w.servers[3].server(), w.servers[4].server()}); err != nil {
			w.t.Fatal(err)
		}
		w.wantRequestsAt("d", time.Second)
	})
	for name, before := range map[string][]clusterid.Info{
		"standalone nodes join":       {standalone(1), emptied(8), emptied(9)},
		"an upgrade gives them an ID": {withoutID, withoutID, withoutID},
	} {
		withClusters(t, name, before, func(w *testEnv) {
			w.open(proxy.Config{})
			w.wantRequestsAt("a", time.Minute)
			refused := w.Status().Refused
			for _, f := range w.servers {
				f.report(ours)
			}
			w.wantRequestsAt("a", time.Minute)
			w.servers[0].restartIn(emptied(7))
			w.wantRequestsAt("b", time.Second)
			if w.Status().Refused != refused {
				w.t.Errorf("%d requests were refused", w.Status().Refused-refused)
			}
		})
	}
}

// TestFollowsAServerThatChangedWhileItWasDown checks a proxy whose standalone server comes back as a node of a cluster.
// The proxy must use that cluster, although the cluster has no majority of the proxy's list.
func TestFollowsAServerThatChangedWhileItWasDown(t *testing.T) {
	for name, next := range map[string]clusterid.Info{"joined by other nodes": ours, "recovered": recovered} {
		withClusters(t, name, []clusterid.Info{standalone(ours.ID), joining, joining}, func(w *testEnv) {
			w.servers[1].stop()
			w.servers[2].stop()
			w.open(proxy.Config{})
			w.wantRequestsAt("a", time.Minute)
			w.servers[0].restartIn(next)
			w.wantRequestsAt("a", 15*time.Second)
		})
	}
}

func TestFailsOverBetweenIndependentServers(t *testing.T) {
	withClusters(t, "mixed", []clusterid.Info{standalone(7), withoutID, emptied(8)}, func(w *testEnv) {
		w.open(proxy.Config{})
		w.wantRequestsAt("a", time.Second)
		w.servers[0].stop()
		w.wantRequestsAt("b", time.Second)
		w.servers[1].stop()
		w.wantRequestsAt("c", time.Second)
		w.servers[0].restartIn(emptied(9))
		w.wantRequestsAt("ca", time.Minute)
	})
}
