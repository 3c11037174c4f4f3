package proxy_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// restartWait is how long requests wait for a restart with the default timeout, including the proxy's polling.
const restartWait = 2*time.Second + 10*time.Millisecond

// beginLoad is like begin, but reads a record that does not exist.
func (w *testEnv) beginLoad() <-chan outcome {
	done := make(chan outcome, 1)
	began := time.Now()
	go func() {
		_, err := w.Load(context.Background(), []byte("login"), true)
		done <- outcome{err, time.Since(began)}
	}()
	synctest.Wait()
	return done
}

func (w *testEnv) forAll(do func(*fakeServer)) {
	for _, f := range w.servers {
		do(f)
	}
	synctest.Wait()
}

func TestRecordsWaitForARestart(t *testing.T) {
	for name, nodes := range map[string][]clusterid.Info{"cluster": {ours, ours, ours}, "standalone": {standalone(7)}} {
		withClusters(t, name, nodes, func(w *testEnv) {
			w.open(proxy.Config{})
			w.forAll((*fakeServer).freeze)
			inFlight := w.beginLoad()
			w.forAll((*fakeServer).stop)
			w.forAll((*fakeServer).thaw)
			later := w.beginLoad()
			(<-w.begin(wire.OpGet, "TLS session")).want(w.t, wire.Disconnected, 0)

			const downtime = 1700 * time.Millisecond
			synctest.Sleep(downtime)
			w.forAll(func(f *fakeServer) {
				f.set(func(wire.Op, []byte) action { return reject(wire.NotOK) })
				f.start()
			})
			(<-inFlight).want(w.t, wire.NotOK, downtime+70*time.Millisecond)
			(<-later).want(w.t, wire.NotOK, downtime+70*time.Millisecond)
		})
	}
}

func TestWaitForARestartIsBounded(t *testing.T) {
	nodes := []clusterid.Info{ours, ours, ours}
	withClusters(t, "long outage", nodes, func(w *testEnv) {
		w.open(proxy.Config{})
		w.forAll((*fakeServer).stop)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, restartWait)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 0)

		// A node that crashes again before it is ready does not renew the wait.
		w.servers[0].set(func(wire.Op, []byte) action { return refuse })
		w.servers[0].start()
		synctest.Sleep(proxy.DefaultRetry)
		w.forAll((*fakeServer).stop)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 0)
	})
	withClusters(t, "in-memory servers", []clusterid.Info{withoutID, withoutID}, func(w *testEnv) {
		w.open(proxy.Config{})
		w.forAll((*fakeServer).stop)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 0)
	})
	withClusters(t, "hung nodes", nodes, func(w *testEnv) {
		w.open(proxy.Config{})
		w.forAll((*fakeServer).freeze)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 1700*time.Millisecond)
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 0)
	})
	withClusters(t, "too many requests, and Close", nodes, func(w *testEnv) {
		const limit = 8
		w.open(proxy.Config{MaxInFlight: limit})
		w.forAll((*fakeServer).stop)
		var waiting []<-chan outcome
		for range limit {
			waiting = append(waiting, w.beginLoad())
		}
		(<-w.beginLoad()).want(w.t, wire.Disconnected, 0)
		w.Close()
		for _, request := range waiting {
			(<-request).want(w.t, wire.Disconnected, 0)
		}
	})
}
