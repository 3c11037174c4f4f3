//go:build linux

package proxy_test

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A cachingSite is a cluster whose databases 0 and 1 are cached, and a proxy whose connections can be cut off.
type cachingSite struct {
	*testsite.Site
	web    testsite.Endpoint
	thawed atomic.Pointer[chan struct{}] // not nil while the proxy is cut off
}

// A freezingConn holds back all data while its proxy is cut off.
type freezingConn struct {
	net.Conn
	s *cachingSite
}

func (c freezingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if thawed := c.s.thawed.Load(); thawed != nil {
		<-*thawed
	}
	return n, err
}

func startCachingSite(t *testing.T, nodes int, cacheBytes int64) *cachingSite {
	s := &cachingSite{Site: testsite.Start(t, nodes)}
	s.ProxyCacheBytes = cacheBytes
	s.Limit(0, raftstore.Limit{ProxyCache: true})
	s.Limit(1, raftstore.Limit{ProxyCache: true})
	s.WrapProxyConn = func(nc net.Conn) net.Conn { return freezingConn{nc, s} }
	s.web = s.Proxied("web")
	s.WrapProxyConn = nil
	synctest.Sleep(2 * time.Second)
	return s
}

// cutOff runs f while the proxy receives nothing from the nodes.
func (s *cachingSite) cutOff(f func()) {
	thawed := make(chan struct{})
	s.thawed.Store(&thawed)
	defer close(thawed)
	defer s.thawed.Store(nil)
	f()
}

// warm sends a command often enough to fill the cache.
func warm(c fronttest.RedisConn, command string) {
	for range 20 {
		c.Do(command)
		synctest.Sleep(time.Millisecond)
	}
}

// duration returns how long f takes on the bubble's clock.
func duration(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestHitsNeedNoServer(t *testing.T) {
	for _, db := range []string{"SELECT 0", "SELECT 1"} {
		testutil.RunBubble(t, db, func(t *testing.T) {
			s := startCachingSite(t, 1, 0)
			node, c := s.Direct("node").Connect(db), s.web.Connect(db)
			node.Must("MSET a 1 b 2 c 3 d 4", "SET e 5 EX 1000", "HSET h f v")
			for _, command := range []string{"GET a", "GET missing", "MGET a b missing", "HGETALL h", "GET h",
				"EXISTS c", "TYPE d", "TTL e"} {
				warm(c, command)
				want := node.Do(command)
				s.cutOff(func() { c.Want(command, want) })
			}
			commands := []string{"GET a", "SET a 9 NX", "SETNX b 9", "SET e 9 NX EX 10", "GET b"}
			s.cutOff(func() {
				for _, command := range commands {
					c.Want(command, node.Do(command))
				}
				c.Send(commands...)
				for _, command := range commands {
					fronttest.Expect(t, "pipelined "+command, c.Receive(), node.Do(command))
				}
			})
			c.Must("SET missing 1 NX")
			node.Want("GET missing", c.Do("GET a"))
		})
	}
}

func TestMemcachedHits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 1, 0)
		s.web.MemcachedRaw("set key 7 0 1\r\nv\r\n")
		warm(s.web.Connect(), "GET key")
		const request = "gets key\r\nadd key 0 0 1\r\nx\r\n"
		want := s.Direct("node").MemcachedRaw(request)
		s.cutOff(func() { fronttest.Expect(t, request, s.web.MemcachedRaw(request), want) })
	})
}

func TestEveryProxySeesAWriteAtOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 3, 0)
		reader, writer := s.web.Connect("SELECT 1"), s.Proxied("other").Connect("SELECT 1")
		writes := []string{"SET k 1", "INCR k", "MSET k 5 j 6", "RENAME j k", "DEL k", "SETNX k 7", "FLUSHDB"}
		for _, write := range writes {
			warm(reader, "GET k")
			warm(writer, "GET k")
			old, recalls := reader.Do("GET k"), s.web.Proxy.Status().Cache.Recalls
			if took := duration(func() { writer.Must(write) }); took > lease.MaxWait {
				t.Errorf("%s has waited for %v", write, took)
			}
			if got := reader.Do("GET k"); got == old || got != writer.Do("GET k") {
				t.Errorf("after %s, the proxy returns %s", write, got)
			}
			if s.web.Proxy.Status().Cache.Recalls == recalls {
				t.Errorf("%s has recalled nothing", write)
			}
		}
	})
}

func TestLateProxyDelaysOnlyItsKeysOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 1, 0)
		node, c := s.Direct("node").Connect(), s.web.Connect()
		warm(c, "MGET a b")
		s.cutOff(func() {
			others := duration(func() { node.Must("SET c 1", "SELECT 2", "SET a 1", "SELECT 0") })
			held := duration(func() { node.Must("SET a 1", "SET b 1") })
			if others > lease.MaxWait || held < lease.Duration/2 || held > lease.LeaderDuration+lease.MaxWait {
				t.Errorf("the proxy has delayed its keys by %v, and other keys by %v", held, others)
			}
			c.Send("GET a")
			synctest.Wait()
		})
		fronttest.Expect(t, "the read after the lease", c.Receive(), node.Do("GET a"))
		synctest.Sleep(time.Second)
		warm(c, "GET a")
		s.cutOff(func() { c.Want("GET a", node.Do("GET a")) })
		status := s.web.Proxy.Status().Cache
		if status.Late != 1 || status.DelaySeconds == 0 || !strings.Contains(s.web.Log.String(), "has delayed") {
			t.Errorf("the proxy has the status %+v, and has logged %q", status, s.web.Log.String())
		}
		if !strings.Contains(s.Log.String(), `loses its cache for a while" client="web`) {
			t.Errorf("the node has logged %q, want it to name the proxy", s.Log.String())
		}
	})
}

func TestIdleOrClosedProxyDelaysNoWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 1, 0)
		node, c := s.Direct("node").Connect(), s.web.Connect()
		wantNoDelay := func(write string) {
			t.Helper()
			if took := duration(func() { node.Must(write) }); took > lease.MaxWait {
				t.Errorf("%s has waited for %v", write, took)
			}
		}
		warm(c, "MGET a b")
		synctest.Sleep(time.Minute)
		s.cutOff(func() { wantNoDelay("SET a 1") })
		c.Do("GET wake")
		synctest.Wait()
		s.cutOff(func() { c.Want("GET b", node.Do("GET b")) })
		c.Want("GET a", node.Do("GET a"))

		s.web.Proxy.Close()
		wantNoDelay("SET b 1")
	})
}

func TestUnusedRecordsLeaveAnIdleProxy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 1, 0)
		warm(s.web.Connect(), "GET a")
		synctest.Sleep(lease.Retention + lease.Retention/10)
		if status := s.web.Proxy.Status().Cache; status.Hits == 0 || status.Keys != 0 {
			t.Errorf("got the status %+v, want hits and no keys", status)
		}
	})
}

func TestCacheFollowsTheLeader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 3, 0)
		c := s.web.Connect()
		warm(c, "GET a")
		s.Leader().Stop()
		node := s.Direct("node", s.Leader()).Connect("SET a 1")
		c.Want("GET a", node.Do("GET a"))
		synctest.Sleep(5 * time.Second)
		warm(c, "GET a")
		s.cutOff(func() { c.Want("GET a", node.Do("GET a")) })
	})
}

func TestNothingIsCachedWithoutTheSwitchOrASize(t *testing.T) {
	for name, test := range map[string]struct {
		db         string
		cacheBytes int64
	}{"ordinary database": {"SELECT 2", 0}, "no size": {"SELECT 1", -1}} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startCachingSite(t, 1, test.cacheBytes)
			c := s.web.Connect(test.db)
			warm(c, "GET a")
			warm(c, "MGET a b")
			if status := s.web.Proxy.Status().Cache; status.Hits+status.Misses.Total() != 0 {
				t.Errorf("got the status %+v, want no use of the cache", status)
			}
		})
	}
}

func TestLoadOfAHugeValueFailsAsWithoutTheCache(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, key := startCachingSite(t, 1, 0), []byte("huge")
		huge := wire.Part{Do: wire.DoStore, Key: key, Record: wire.Record{Value: make([]byte, wire.MaxValue+1)}}
		_, err := s.web.Proxy.Commit(s.Context(), []wire.Part{huge})
		testutil.OK(t, err)
		for range 4 {
			if _, err := s.web.Proxy.Load(s.Context(), key, true); err != wire.DataRange {
				t.Fatalf("got %v, want DataRange", err)
			}
			synctest.Wait()
		}
	})
}

func TestTwinHasItsOwnCache(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startCachingSite(t, 1, 0)
		twin := access.PasswordTwinOf(s.web.Proxy)
		synctest.Sleep(2 * time.Second)
		warm(s.web.Connect(), "GET a")
		warm(s.At("twin", twin).Connect(), "GET a")
		if status := s.web.Proxy.Status().Cache; status.Keys != 2 || status.MaxBytes != proxy.DefaultCacheBytes {
			t.Errorf("got the status %+v, want the key twice, within the configured size", status)
		}
	})
}
