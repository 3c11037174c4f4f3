package access_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// This file changes the access rules while the writes of a client with a password wait through an outage.

// A proxyPath is the network between a site's proxies and its nodes.
type proxyPath struct {
	losesData atomic.Bool // whether all that the proxies send is lost
	isClosed  atomic.Bool // whether each connection fails at its next write

	mu    sync.Mutex
	conns []net.Conn
}

func newProxyPath(s *site) *proxyPath {
	path := new(proxyPath)
	s.WrapProxyConn = func(nc net.Conn) net.Conn {
		path.mu.Lock()
		defer path.mu.Unlock()
		path.conns = append(path.conns, nc)
		return pathConn{nc, path}
	}
	return path
}

// reset closes the connections that exist.
func (p *proxyPath) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, nc := range p.conns {
		nc.Close()
	}
}

type pathConn struct {
	net.Conn
	path *proxyPath
}

func (c pathConn) Write(b []byte) (int, error) {
	if c.path.isClosed.Load() {
		c.Close()
	} else if c.path.losesData.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// The shop's writes take different routes: a single request, a commit, a forwarded command, and a message.
var shopWrites = []struct{ db, command string }{
	{"0", "SET single 1"},
	{"1", "MSET a 1 b 1"},
	{"1", "INCR forwarded"},
	{"1", "PUBLISH shop:a m"},
}

// shopChanges holds changes of the rules, and says whether the shop may still make its writes after each.
var shopChanges = map[string]struct {
	edit      func(*access.Policy)
	isAllowed bool
}{
	"password removed": {edit: func(p *access.Policy) { _, _ = p.SetPasswords("shop", nil) }},
	"only reading left": {edit: func(p *access.Policy) {
		p.Rules["shop"] = access.Rule{Read: p.Rules["shop"].Write}
	}},
	"other rights lost": {isAllowed: true, edit: func(p *access.Policy) {
		p.Rules["shop"] = access.Rule{Write: access.Grant{Databases: []int{0, 1}, Channels: []string{"shop:a"}}}
	}},
}

// checkWritesInOutage sends shopWrites to the endpoint shop between the calls of cut and heal, and changes the rules
// with edit meanwhile. It checks that each write is applied once if isAllowed is true, and otherwise not at all.
func checkWritesInOutage(shop *endpoint, cut, heal func(), edit func(*access.Policy), isAllowed bool) {
	s := shop.s
	root := s.direct("root", s.Leader())
	subscriber := root.Connect("SUBSCRIBE shop:a")
	synctest.Sleep(time.Second)
	var conns []redisConn
	for _, w := range shopWrites {
		conns = append(conns, shop.Connect("SELECT "+w.db, "INCR served", "PUBLISH shop:b m"))
	}
	cut()
	for i, w := range shopWrites {
		conns[i].Send(w.command)
	}
	synctest.Sleep(10 * time.Millisecond)
	s.Change(edit)
	heal()
	synctest.Sleep(10 * time.Second)
	value, message := "nil", silence
	if isAllowed {
		value, message = "1", "[message shop:a m]"
	}
	for i, w := range shopWrites {
		if got := conns[i].Arrived(); fronttest.Failed(got) == isAllowed || got == silence {
			s.T.Errorf("%s: got %q", w.command, got)
		}
	}
	root.Connect().Want("GET single", value)
	root.Connect("SELECT 1").Want("MGET a forwarded", "["+value+" "+value+"]")
	expect(s.T, "the subscriber", subscriber.Arrived(), message)
}

func waitsForAMinute(cfg *resp.Config) { cfg.OutageWait = time.Minute }

func TestResendNeedsPasswordAndRights(t *testing.T) {
	for name, c := range shopChanges {
		testutil.RunBubble(t, name+" at a proxy", func(t *testing.T) {
			s := newRuledSite(t, 1)
			path := newProxyPath(s)
			shop := configured(s, (*site).passwordAtServingProxy, "shop", waitsForAMinute)
			checkWritesInOutage(shop, func() { path.losesData.Store(true) }, func() {
				synctest.Sleep(10 * time.Second)
				path.losesData.Store(false)
				path.reset()
			}, c.edit, c.isAllowed)
		})
		testutil.RunBubble(t, name+" at a follower", func(t *testing.T) {
			testutil.LargeButRaced(t)
			s := newRuledSite(t, 3)
			follower := s.Followers()[0]
			s.ChangeRedis = waitsForAMinute
			checkWritesInOutage(s.passwordAtNode("shop", follower), follower.Isolate, func() {
				synctest.Sleep(10 * time.Second)
				follower.Heal()
			}, c.edit, c.isAllowed)
		})
	}
}

// TestWriteThatWaitsForANodeIsCheckedAgain closes a proxy's connections, as a node does when it restarts. The proxy
// holds back the writes even of clients that do not wait through an outage.
func TestWriteThatWaitsForANodeIsCheckedAgain(t *testing.T) {
	for name, c := range shopChanges {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := newRuledSite(t, 1)
			path := newProxyPath(s)
			checkWritesInOutage(s.passwordAtServingProxy("shop"), func() {
				path.isClosed.Store(true)
				path.reset()
				synctest.Wait()
			}, func() { path.isClosed.Store(false) }, c.edit, c.isAllowed)
		})
	}
}

// TestUnsentForwardedCommandIsCheckedAgain loses a connection on which a forwarded command is still queued. The proxy
// then sends that command on its next connection, instead of settling it, and the leader declines it as late.
func TestUnsentForwardedCommandIsCheckedAgain(t *testing.T) {
	for name, c := range shopChanges {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := newRuledSite(t, 1)
			path, isStalled := newProxyPath(s), new(atomic.Bool)
			onPath := s.WrapProxyConn
			s.WrapProxyConn = func(nc net.Conn) net.Conn { return stallingConn{onPath(nc), isStalled.Load} }
			shop := s.passwordAtServingProxy("shop")
			first, second := shop.Connect(), shop.Connect("SELECT 1", "INCR served", "INCR served")
			isStalled.Store(true)
			first.Send("GET k")
			synctest.Sleep(time.Millisecond)
			second.Send("INCR forwarded")
			synctest.Sleep(time.Millisecond)
			path.isClosed.Store(true)
			path.reset()
			isStalled.Store(false)
			s.Change(c.edit)
			path.isClosed.Store(false)
			want := "nil"
			if reply := second.Receive(); c.isAllowed {
				want = "1"
				expect(t, "INCR", reply, want)
			}
			s.direct("root").Connect("SELECT 1").Want("GET forwarded", want)
		})
	}
}
