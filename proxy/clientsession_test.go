package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// holdRequests makes f delay all requests for the given session ID until the returned channel is closed.
func holdRequests(f *fakeServer, held string) chan<- struct{} {
	resume := make(chan struct{})
	f.set(func(_ wire.Op, id []byte) action {
		if string(id) == held {
			<-resume
		}
		return serve
	})
	return resume
}

// TestRequestIDsAreReleased checks that the proxy lets the cluster forget the result of a write as soon as that write
// has completed, and no sooner.
func TestRequestIDsAreReleased(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		wantKept := func(id string, want uint64) {
			t.Helper()
			w.want(nil, wire.OpAdd, id)
			if got := w.dedup.latest.Number - w.dedup.latest.Lowest; got != want {
				t.Errorf("%s: the cluster must keep the results of %d earlier writes, want %d", id, got, want)
			}
		}
		resume := holdRequests(w.servers[0], "slow")
		slow := w.begin(wire.OpAdd, "slow")
		wantKept("x", 1)
		wantKept("y", 2)
		close(resume)
		(<-slow).want(t, nil, 0)
		wantKept("z", 0)
	})
}

// TestRegistersAgainAfterOverload checks that the proxy gets a new client session although its first attempts to
// register could not be sent. Without a client session, it could not retry a write.
func TestRegistersAgainAfterOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxInFlight = 4
		w := newTestEnv(t, 2)
		w.open(proxy.Config{MaxInFlight: maxInFlight})
		w.Settle(t.Context())
		synctest.Wait()
		w.dedup.forget()
		w.want(nil, wire.OpAdd, "x") // The proxy learns that its client session has expired.

		clients, resume := w.dedup.clients, holdRequests(w.servers[0], "slow")
		for range maxInFlight {
			w.begin(wire.OpHave, "slow")
		}
		synctest.Sleep(proxy.DefaultTimeout / 10)
		if synctest.Wait(); w.dedup.clients != clients {
			t.Error("the proxy has registered although the connection was full")
		}
		close(resume)
		synctest.Sleep(time.Second)

		w.closeAfterWrites(w.servers[0])
		w.want(nil, wire.OpAdd, "y")
	})
}
