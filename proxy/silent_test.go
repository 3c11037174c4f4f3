package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// beginUpload starts writes that could delay a ping on a slow link.
func (w *testEnv) beginUpload() {
	for i := range byte(4) {
		go w.Add(w.t.Context(), []byte{'u', i}, make([]byte, 30_000), time.Hour)
	}
	synctest.Wait()
}

func TestLeavesASilentNodeEarly(t *testing.T) {
	const early = 750 * time.Millisecond
	withOurCluster(t, "follower", func(w *testEnv, a, _, _ *fakeServer) {
		a.freeze()
		(<-w.begin(wire.OpAdd, "new")).want(w.t, nil, early)
	})
	withOurCluster(t, "deposed leader, during an upload", func(w *testEnv, a, b, c *fakeServer) {
		a.freeze()
		elect(b, b, c)
		w.beginUpload()
		(<-w.begin(wire.OpAdd, "new")).want(w.t, nil, early)
	})
	withClusters(t, "after following a leader hint", []clusterid.Info{ours, ours, ours}, func(w *testEnv) {
		a, b, c := w.servers[0], w.servers[1], w.servers[2]
		lastLeads(w.servers)
		w.open(proxy.Config{})
		synctest.Sleep(800 * time.Millisecond) // The next hint arrives before the proxy notices the silence.
		w.wantUsed("c")
		c.freeze()
		elect(b, a, b)
		(<-w.begin(wire.OpAdd, "new")).want(w.t, nil, early)
	})
}

func TestStaysWithASilentServer(t *testing.T) {
	wantNoFailover := func(w *testEnv) {
		const stall = 950 * time.Millisecond
		request := w.begin(wire.OpAdd, "new")
		synctest.Sleep(stall)
		w.wantUsed("a")
		w.forAll((*fakeServer).thaw)
		(<-request).want(w.t, nil, stall)
		if retries := w.Status().Again; retries != 0 {
			w.t.Errorf("%d requests were retried", retries)
		}
	}
	for name, servers := range map[string][]clusterid.Info{
		"in-memory servers":           {withoutID, withoutID},
		"standalone nodes":            {standalone(7), standalone(8)},
		"copies of a standalone node": {standalone(7), standalone(7)},
	} {
		withClusters(t, name, servers, func(w *testEnv) {
			w.open(proxy.Config{})
			w.servers[0].freeze()
			wantNoFailover(w)
		})
	}
	withOurCluster(t, "during an upload", func(w *testEnv, a, b, c *fakeServer) {
		elect(a, a, b, c)
		a.freeze()
		w.beginUpload()
		wantNoFailover(w)
	})
	withOurCluster(t, "all nodes are silent", func(w *testEnv, _, _, _ *fakeServer) {
		w.forAll((*fakeServer).freeze)
		wantNoFailover(w)
	})
}
