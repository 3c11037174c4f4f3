//go:build linux

package keyspace_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestConditionalWriteOfACachedKeyIsARead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 1)
		s.Limit(1, raftstore.Limit{ProxyCache: true})
		proxy := s.Proxied("web")
		c := proxy.Connect("SELECT 1", "SET cached 1", "SET other 1")
		for range 4 {
			c.Must("GET cached")
			synctest.Sleep(time.Millisecond)
		}
		for _, test := range []struct {
			command, reply string
			isHit          bool // false if the command must be forwarded
		}{
			{"SET cached 2 NX", "nil", true},
			{"SET other 2 NX", "nil", false},
			{"EVAL return~redis.call('SETNX',KEYS[1],2) 1 cached", "0", false},
			{"INCR cached", "2", true},
		} {
			before := proxy.Proxy.Status().Cache
			c.Want(test.command, test.reply)
			after := proxy.Proxy.Status().Cache
			if isHit := after.Hits > before.Hits; isHit != test.isHit || after.Misses != before.Misses {
				t.Errorf("%s has changed the cache's status from %+v to %+v", test.command, before, after)
			}
		}
	})
}
