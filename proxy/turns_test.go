package proxy_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestEachProxyHasItsOwnTurn checks two proxies of the same node that update one record. While the first proxy has a
// turn (a short lease on the record), the conditional write of the second must wait, so that the first wins.
func TestEachProxyHasItsOwnTurn(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ctx, network := t.Context(), testutil.NetworkOf(t)
		s, err := server.New(server.Config{Store: testcluster.Start(t, 1).Leader().Store})
		testutil.OK(t, err)
		l, err := network.Listen("127.0.0.1:0")
		testutil.OK(t, err)
		testutil.Serve(t, l, s)
		connect := func() *proxy.Proxy {
			dial := func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, l.Addr().String()) }
			p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Dial: dial}}})
			testutil.OK(t, err)
			t.Cleanup(func() { p.Close() })
			testutil.Eventually(t, "the proxy serves", func() bool { return p.Have(ctx, []byte("id")) == wire.NotOK })
			return p
		}
		owner, rival, key := connect(), connect(), []byte("key")
		version, err := rival.Put(ctx, key, wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
		unchanged := wire.Condition{If: wire.IfVersion, Version: version}

		_, err = owner.Read(ctx, []store.Name{{Key: string(key)}}, store.ToChange)
		testutil.OK(t, err)
		lost := make(chan error, 1)
		go func() {
			_, err := rival.Put(ctx, key, wire.Record{}, unchanged)
			lost <- err
		}()
		synctest.Wait()
		if _, err := owner.Put(ctx, key, wire.Record{}, unchanged); err != nil || <-lost != wire.OtherVersion {
			t.Fatalf("the owner of the turn got %v, or its rival did not lose", err)
		}
	})
}
