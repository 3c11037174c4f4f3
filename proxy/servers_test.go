package proxy_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/internal/routing/servernames"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// names returns the names of the proxy's servers in order of preference, separated by spaces.
func (w *testEnv) names() string {
	var list []string
	for _, s := range w.Status().Servers {
		list = append(list, s.Name)
	}
	return strings.Join(list, " ")
}

// TestSetServers checks that requests in flight complete normally when the list of servers is replaced.
func TestSetServers(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		a, b, c := w.servers[0], w.servers[1], w.servers[2]
		w.want(nil, wire.OpAdd, "x")
		slow := make(chan struct{})
		a.set(func(_ wire.Op, id []byte) action {
			if string(id) == "slow" {
				<-slow
			}
			return serve
		})
		write := w.begin(wire.OpAdd, "slow")
		synctest.Wait()

		d := newFake(t, "d", w.store)
		d.stop()
		testutil.OK(t, w.SetServers([]proxy.Server{d.server()}))
		synctest.Sleep(time.Second / 2)
		w.want(nil, wire.OpGet, "x")
		w.wantUsed("a")
		if w.names() != "d a" {
			t.Errorf("servers = %s, want the active server kept until another is ready", w.names())
		}
		d.start()
		synctest.Sleep(time.Second)
		w.wantUsed("d")
		close(slow)
		(<-write).want(t, nil, proxy.DefaultTimeout)
		w.want(nil, wire.OpGet, "slow")
		if w.names() != "d" {
			t.Errorf("unexpected server list: %s", w.names())
		}
		synctest.Sleep(time.Minute)
		for _, f := range []*fakeServer{a, b, c} {
			if f.connCount() != 1 || f.open.Load() != 0 {
				t.Errorf("server %s: %d connections, %d open; want 1, 0", f.name, f.connCount(), f.open.Load())
			}
		}
	})
}

// TestSetServersUnderLoad checks that no request fails while the list of servers changes continually under load.
func TestSetServersUnderLoad(t *testing.T) {
	withProxy(t, 3, func(t *testing.T, w *testEnv) {
		var wg sync.WaitGroup
		over := time.Now().Add(1500 * time.Millisecond)
		for i := range 10 {
			wg.Go(func() {
				for n := 0; time.Now().Before(over); n++ {
					id := fmt.Sprint(i, " ", n)
					w.want(nil, wire.OpAdd, id)
					w.want(nil, wire.OpGet, id)
					w.want(nil, wire.OpRemove, id)
					time.Sleep(3 * time.Millisecond)
				}
			})
		}
		for n := 0; time.Now().Before(over); n++ {
			if err := w.SetServers([]proxy.Server{w.servers[n%3].server()}); err != nil {
				t.Error(err)
			}
			synctest.Sleep(time.Duration(n%7) * 50 * time.Millisecond)
		}
		wg.Wait()
	})
}

func TestNoServers(t *testing.T) {
	withProxy(t, 1, func(t *testing.T, w *testEnv) {
		if err := w.SetServers(nil); err == nil {
			t.Error("SetServers(nil) succeeded, want an error")
		}
		w.want(nil, wire.OpAdd, "x")
		w.Close()
		if err := w.SetServers([]proxy.Server{w.servers[0].server()}); err != nil {
			t.Error(err)
		}
		w.want(wire.Disconnected, wire.OpGet, "x")
	})
}

// TestFollow checks that a servernames.List updates the proxy when the servers behind a host name change addresses,
// first one at a time and then all at once.
func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 0)
		var farm []*fakeServer // fake servers, indexed by the last byte of their IP address
		for i := range 9 {
			farm = append(farm, newFake(t, fmt.Sprint(i), w.store))
		}
		b := new(testutil.Resolver)
		b.Set("farm", "10.0.0.0", "10.0.0.1", "10.0.0.2")
		n := servernames.New([]wire.Address{testutil.Address(t, "IP:farm:9")})
		n.Hosts = hostcache.New(b, nil)
		serversAt := func(addresses []wire.Address) (servers []proxy.Server) {
			for _, a := range addresses {
				servers = append(servers, farm[netip.MustParseAddr(a.Host()).As4()[3]].server())
			}
			return servers
		}
		update := func(addresses []wire.Address) {
			if err := w.SetServers(serversAt(addresses)); err != nil {
				t.Error(err)
			}
		}
		w.open(proxy.Config{Servers: serversAt(n.Resolve(t.Context()))})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { n.Follow(ctx, w.Trouble(), update) })
		defer wg.Wait()
		defer cancel()
		if !w.Settle(t.Context()) {
			t.Fatal("the proxy did not connect to any server")
		}
		synctest.Sleep(time.Second) // let the proxy settle: at first it may use whichever server connects first
		w.wantUsed("0")
		w.want(nil, wire.OpAdd, "x")

		// Add an IP address to the host name while all servers are healthy.
		b.Set("farm", "10.0.0.2", "10.0.0.1", "10.0.0.3", "10.0.0.0")
		synctest.Sleep(31 * time.Second)
		if w.names() != "0 1 2 3" {
			t.Errorf("unexpected server list: %s", w.names())
		}

		// One server is replaced by a server at a new address.
		b.Set("farm", "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")
		farm[0].stop()
		w.want(nil, wire.OpGet, "x")
		synctest.Sleep(2 * time.Second)
		if w.names() != "1 2 3 4" {
			t.Errorf("unexpected server list: %s", w.names())
		}

		// All servers move to new addresses, and DNS is updated only later.
		for _, f := range farm[1:5] {
			f.stop()
		}
		synctest.Sleep(10 * time.Second)
		w.want(wire.Disconnected, wire.OpGet, "x")
		b.Set("farm", "10.0.0.7", "10.0.0.5", "10.0.0.6")
		synctest.Sleep(proxy.DefaultRetry + time.Second)
		w.want(nil, wire.OpGet, "x")
		if w.names() != "7 5 6" {
			t.Errorf("unexpected server list: %s", w.names())
		}
		if b.Lookups() > 60 {
			t.Errorf("got %d lookups in a minute, want at most 60", b.Lookups())
		}
	})
}

// TestDialWithoutDNS checks that a server is dialed at its last known address while DNS fails, and that its certificate
// must still match the host name.
func TestDialWithoutDNS(t *testing.T) {
	testutil.Large(t)
	dns := new(testutil.Resolver)
	system := servernames.System
	servernames.System = hostcache.New(dns, nil)
	defer func() {
		servernames.System.Close()
		servernames.System = system
	}()
	server := httptest.NewUnstartedServer(nil) // Its certificate is valid for example.com and for 127.0.0.1.
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	for host, valid := range map[string]bool{"example.com": true, "other.test": false} {
		a := testutil.Address(t, fmt.Sprintf("TLS:%s:%d", host, testutil.At(t, server.Listener).Port()))
		a = a.WithTLS(&wire.TLS{Config: &tls.Config{RootCAs: roots}})
		names := servernames.New([]wire.Address{a})
		dns.Set(host, "127.0.0.1")
		names.Resolve(t.Context())
		dns.Set(host)
		c, err := proxy.At(names.Resolve(t.Context())[0]).Dial(t.Context())
		if err == nil {
			c.Close()
		}
		if valid && err != nil || !valid && !errors.As(err, new(x509.HostnameError)) {
			t.Errorf("%s: got %v", host, err)
		}
	}
}
