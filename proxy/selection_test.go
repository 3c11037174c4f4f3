package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// TestChoiceWhenThirdServerIsLost checks that a read in flight on server a is retried when the proxy switches to server
// b. In this test, the proxy decides to switch while it handles the loss of a third server, c.
func TestChoiceWhenThirdServerIsLost(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		w.servers[2].set(func(wire.Op, []byte) action { return drop })
		testChoice(t, w, func(c *fakeServer) { c.stop() })
	})
}

func TestChoiceWhenThirdServerReturns(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		c := w.servers[2]
		c.freeze()
		c.stop()
		c.start()
		testChoice(t, w, func(c *fakeServer) { c.thaw() })
	})
}

// testChoice checks that a read that is stuck on the failing server a completes on server b. Just before the proxy
// would switch to b by itself, testChoice calls the given function, which changes the state of a third server, c.
func testChoice(t *testing.T, w *testEnv, happen func(c *fakeServer)) {
	w.want(nil, wire.OpAdd, "x")
	a, b, c := w.servers[0], w.servers[1], w.servers[2]
	over, asked := make(chan struct{}), make(chan struct{}, 100)
	defer close(over)
	a.set(func(_ wire.Op, id []byte) action {
		if len(id) == healthCheckIDLen {
			return refuse
		}
		<-over
		return drop
	})
	b.set(func(_ wire.Op, id []byte) action {
		if len(id) == healthCheckIDLen {
			asked <- struct{}{}
			time.Sleep(5 * time.Millisecond)
		}
		return serve
	})
	get := w.begin(wire.OpGet, "x")
	<-asked
	synctest.Sleep(10 * time.Millisecond)
	w.wantUsed("a")
	happen(c)
	(<-get).want(t, nil, proxy.DefaultTimeout/4)
	w.wantUsed("b")
}
