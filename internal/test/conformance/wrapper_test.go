package conformance

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// TestProxyStaysWithWrappedCluster checks that a proxy does not fail over to another cluster if the nodes are wrapped.
func TestProxyStaysWithWrappedCluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		own, other, id := testcluster.Start(t, 3), testcluster.Start(t, 3), []byte("id")
		own.Newest()
		other.Newest()
		testutil.OK(t, other.Leader().Add(t.Context(), id, []byte("data"), time.Hour))
		var servers []*server.Server
		var list []proxy.Server
		for _, n := range append(own.Running(), other.Leader()) {
			s, at := serve(t, wrapper{n.Store})
			servers = append(servers, s)
			list = append(list, at)
		}
		p := startProxy(t, list...)
		synctest.Sleep(proxy.DefaultTimeout) // On the fake clock, the proxy learns every server's cluster ID.
		if err := p.Have(t.Context(), id); !errors.Is(err, wire.NotOK) {
			t.Fatalf("before the outage: got %v, want NotOK", err)
		}
		for _, s := range servers[:3] {
			s.Close()
		}
		synctest.Sleep(proxy.DefaultTimeout)
		if err := p.Have(t.Context(), id); !errors.Is(err, wire.Disconnected) {
			t.Errorf("asking for the other cluster's session in an outage: got %v, want Disconnected", err)
		}
	})
}
