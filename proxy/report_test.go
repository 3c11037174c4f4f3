package proxy_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// openReporting opens a proxy that sends reports. The returned function checks, without letting any time pass, whether
// the first server has been told that it is the proxy's last.
func (w *testEnv) openReporting() (wantLast func(bool)) {
	w.open(proxy.Config{})
	symptom.SetReport(w.Proxy, nil, symptom.Validity{})
	synctest.Sleep(time.Minute)
	return func(want bool) {
		w.t.Helper()
		synctest.Wait()
		if got := strings.Contains(w.servers[0].latestReport(), string(symptom.LastServer)); got != want {
			w.t.Errorf("the first server is reported as the last: %v, want %v", got, want)
		}
	}
}

func TestLastServerIsReported(t *testing.T) {
	three := []clusterid.Info{ours, ours, ours}
	for name, lose := range map[string]func(*fakeServer){
		"a node stops":  (*fakeServer).stop,
		"a node leaves": (*fakeServer).sayFarewell,
	} {
		withClusters(t, name, three, func(w *testEnv) {
			wantLast := w.openReporting()
			w.servers[1].stop()
			wantLast(false)
			lose(w.servers[2])
			wantLast(true)
			w.servers[1].start()
			synctest.Sleep(proxy.DefaultRetry)
			wantLast(false)
		})
	}
	withClusters(t, "a rolling restart", three, func(w *testEnv) {
		wantLast := w.openReporting()
		w.servers[1].stop()
		synctest.Sleep(time.Minute)
		w.servers[1].start()
		w.servers[2].stop()
		wantLast(false)
	})
	withClusters(t, "a foreign server", []clusterid.Info{ours, ours, theirs}, func(w *testEnv) {
		wantLast := w.openReporting()
		w.servers[1].stop()
		wantLast(true)
	})
	withClusters(t, "a node has no leader", three, func(w *testEnv) {
		wantLast := w.openReporting()
		w.servers[1].stop()
		w.servers[2].stop()
		w.servers[2].set(func(wire.Op, []byte) action { return refuse })
		w.servers[2].start()
		synctest.Sleep(time.Minute)
		if got := w.Status().Servers[2].State; got != proxy.Waiting {
			w.t.Fatalf("the node is %v, want %v", got, proxy.Waiting)
		}
		wantLast(true)
	})
	withClusters(t, "the server in use is taken off the list", three, func(w *testEnv) {
		wantLast := w.openReporting()
		w.servers[1].stop()
		w.servers[2].stop()
		wantLast(true)
		testutil.OK(w.t, w.SetServers([]proxy.Server{w.servers[1].server(), w.servers[2].server()}))
		synctest.Sleep(time.Minute)
		wantLast(true)
	})
	withClusters(t, "one address", three[:1], func(w *testEnv) {
		wantLast := w.openReporting()
		wantLast(false)
	})
	withClusters(t, "standalone nodes", []clusterid.Info{standalone(7), standalone(8)}, func(w *testEnv) {
		wantLast := w.openReporting()
		w.servers[1].stop()
		wantLast(false)
	})
}
