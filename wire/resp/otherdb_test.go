package resp_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// TestGetAndSetInOtherDatabases checks the commands that are single store requests in every database.
func TestGetAndSetInOtherDatabases(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		s := testsite.Start(t, 1)
		e := via(s, "")
		first := e.Connect("SET k zero")
		for _, db := range []uint8{2, wire.Databases - 1} {
			c, value := e.Connect(fmt.Sprint("SELECT ", db)), fmt.Sprint("v", db)
			c.Want("GET k", "nil")
			c.Must("RPUSH k x")
			c.Want("GET k", "-WRONGTYPE")
			c.Must("SET k " + value + " EX 10")
			c.Want("GET k", value)
			c.Want("TTL k", "10")
			c.Want("SET k other NX", "nil")
			first.Want("GET k", "zero")

			large := strings.Repeat("v", wire.MaxValue)
			c.Must("SET large "+large, "APPEND large v")
			c.Want("STRLEN large", fmt.Sprint(len(large)+1))

			synctest.Sleep(11 * time.Second)
			c.Want("GET k", "nil")
			s.Limit(db, raftstore.Limit{MaxKeys: 1, Keep: true})
			c.Want("SET k v", "-OOM")
		}
	})
}

// TestMGetWithoutTransaction checks MGET where its one read suffices, and where a transaction must take over.
func TestMGetWithoutTransaction(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		s.client.Send("RPUSH list x\r\n")
		s.client.Want(":1\r\n")
		s.store.Requests.Store(0)
		s.client.Send("MGET s001 list none s001\r\n")
		bulk := fmt.Sprintf("$%d\r\n%s\r\n", len(s.values[1]), s.values[1])
		s.client.Want("*4\r\n" + bulk + "$-1\r\n$-1\r\n" + bulk)
		if n := s.store.Requests.Load(); n != 1 {
			t.Errorf("got %d requests, want 1", n)
		}

		// The values exceed one response, and change before the second.
		s.store.Requests.Store(1)
		s.beforeReadAhead(func() {
			for i, value := range s.values {
				s.put(i, "new"+value)
			}
		})
		s.client.Send(fronttest.Command(strings.Fields("MGET" + s.pipeline(" KEY"))...))
		s.client.Want("*100\r\n")
		s.want("VALUE")
		synctest.Wait()
		if n := s.memory.Work.Used(); n != 0 || !strings.HasPrefix(s.values[0], "new") {
			t.Errorf("%d bytes are in use afterwards, or the values have not changed", n)
		}
	})
}
