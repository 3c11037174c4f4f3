//go:build linux

package access_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// readOften reads the key k until a proxy would have cached it.
func readOften(c fronttest.RedisConn) {
	for range 5 {
		c.Must("GET k")
		synctest.Sleep(time.Millisecond)
	}
}

func TestProxyCachesOnlyWhatItMayWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		s.Limit(3, raftstore.Limit{ProxyCache: true})
		reader, writer := s.Proxied("reader"), s.Proxied("blog")
		c := writer.Connect("SELECT 3", "SET k v")
		readOften(reader.Connect("SELECT 3"))
		readOften(c)
		if r, w := reader.Proxy.Status().Cache.Hits, writer.Proxy.Status().Cache.Hits; r != 0 || w == 0 {
			t.Errorf("got %d hits without the right to write, and %d with it", r, w)
		}
		s.Allow("blog*", access.Rule{Write: access.Grant{Databases: []int{4}}})
		c.Want("GET k", noPerm)
	})
}

func TestFailedAddNeedsTheRightToWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		s.Direct("shop").Connect("SET k v")
		const add = "add k 0 0 1\r\nx\r\n"
		alone := s.Direct("viewer").MemcachedRaw(add)
		got := s.Direct("viewer").MemcachedRaw(add + add + add)
		if got != alone+alone+alone || alone == "NOT_STORED\r\n" {
			t.Errorf("got %q alone, and %q in a pipeline; want only refusals", alone, got)
		}
	})
}

func TestCachedKeyNeedsTheRightsOfThePassword(t *testing.T) {
	for db, names := range map[string][2]string{"SELECT 0": {"shop", "viewer"}, "SELECT 3": {"blog", "reader"}} {
		testutil.RunBubble(t, db, func(t *testing.T) {
			s := newRuledSite(t, 1)
			s.Limit(0, raftstore.Limit{ProxyCache: true})
			s.Limit(3, raftstore.Limit{ProxyCache: true})
			e := s.sharedProxy("web", servesAll)
			writer, reader := e.withPassword(names[0]).Connect(db, "SET k v"), e.withPassword(names[1]).Connect(db)
			synctest.Sleep(2 * time.Second)
			readOften(writer)
			if e.Proxy.Status().Cache.Hits == 0 {
				t.Fatal("the key is not cached")
			}
			reader.Must("GET k")
			reader.Want("SET k other NX", noPerm)
			reader.Send("GET k", "SETNX k other")
			reader.Receive()
			fronttest.Expect(t, "a pipelined SETNX", reader.Receive(), noPerm)
			s.Allow(names[1], access.Rule{Read: access.Grant{Databases: []int{4}}})
			reader.Want("GET k", noPerm)
		})
	}
}
