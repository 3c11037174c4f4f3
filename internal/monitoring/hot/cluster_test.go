package hot_test

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

// hotDuring returns what "dc_admin hot" reports at the node n, while load runs.
func hotDuring(s *testsite.Site, n *testcluster.Node, load func()) hot.Report {
	s.T.Helper()
	var report hot.Report
	done := make(chan error, 1)
	go func() {
		var err error
		report, err = inspect.Of(n.Store).Hot(s.T.Context(), hot.Query{Duration: 10 * time.Second})
		done <- err
	}()
	synctest.Sleep(time.Second) // The clock is fake. It advances once all nodes are counting.
	load()
	testutil.OK(s.T, <-done)
	return report
}

func unhex(digits string) string {
	b, _ := hex.DecodeString(digits)
	return string(b)
}

// keysOf lists the keys of r, each as "DB KEY REQUESTS/WRITES".
func keysOf(r hot.Report) string {
	var lines []string
	for _, k := range r.Keys {
		lines = append(lines, fmt.Sprintf("%d %s %d/%d", k.DB, unhex(k.Key), k.Requests, k.Writes))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}

// TestHotCountsEachRequestOnce sends commands by each route through the cluster.
func TestHotCountsEachRequestOnce(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		s := testsite.StartWithRules(t, 3)
		for _, n := range s.Running() {
			s.Direct("root", n) // Like real nodes, all must be able to execute forwarded commands when they lead.
		}
		for _, entry := range []*testcluster.Node{s.Followers()[0], s.Leader()} {
			e := via(s, "shop", entry)
			// The leader does not know the script at first, so a proxy sends that request twice.
			const eval = "EVAL return~redis.call('INCR',KEYS[1]) 1 script"
			redis, memcached := e.Connect("HSET h f v"), e.Dial(e.Memcached)
			replies := bufio.NewReader(memcached)
			r := hotDuring(s, s.Followers()[0], func() {
				redis.Must("SET a 1", "GET a", "GET a", "HGETALL h", "SELECT 1", "MGET a b", "SET c 1",
					eval, "MULTI", "INCR x", "INCR y", "EXEC", "SCAN 0")
				fmt.Fprint(memcached, "set m 0 0 1\r\nv\r\nget n o\r\n")
				for range 2 {
					_, err := replies.ReadString('\n')
					testutil.OK(t, err)
				}
			})
			fronttest.Expect(t, "the keys", keysOf(r), "0 a 3/1, 0 h 1/0, 0 m 1/1, 0 n 1/0, 0 o 1/0, "+
				"1 a 1/0, 1 b 1/0, 1 c 1/1, 1 script 1/1, 1 x 1/1, 1 y 1/1")
			if c := r.Clients; len(c) != 1 || !strings.Contains(c[0].Client, "shop at ") || c[0].Requests != 14 {
				t.Errorf("the clients are %+v, want the shop with 14 requests", r.Clients)
			}
		}
	})
}

// TestOnCallFindsThePlantedFaults runs a mixed load through two proxies, and looks for a hot key, a flooding client
// and a slow command in the ways that docs/troubleshooting.md describes.
func TestOnCallFindsThePlantedFaults(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 3)
		shop, blog := s.Proxied("shop"), s.Proxied("blog")
		web, flooder := shop.Connect("SELECT 1"), blog.Connect("SELECT 3", "CLIENT SETNAME crawler")
		const cookie = "0123456789abcdefghijklmnop"
		r := hotDuring(s, s.Followers()[0], func() {
			for i := range 20 {
				web.Must(fmt.Sprintf("SET sess:%d v", i), "GET config:theme")
				for page := range 5 {
					flooder.Must(fmt.Sprintf("GET page:cache:%d", 5*i+page))
				}
			}
		})
		if got := r.Clients[0]; !strings.HasPrefix(got.Client, "proxy blog at ") || got.Requests != 100 {
			t.Errorf("the busiest client is %+v", got)
		}
		if got := r.Keys[0]; unhex(got.Key) != "config:theme" || got.DB != 1 || got.Requests != 20 {
			t.Errorf("the hottest key is %+v", got)
		}
		if got := r.Prefixes[0]; unhex(got.Prefix) != "page:cache:" || got.DB != 3 || got.Requests != 100 {
			t.Errorf("the hottest prefix is %+v", got)
		}
		if list := blog.Connect().Do("CLIENT LIST ID 1"); !strings.Contains(list, "name=crawler") ||
			!strings.Contains(list, " tot-cmds=102 ") {
			t.Errorf("CLIENT LIST is %s", list)
		}

		web.Must("CONFIG SET slowlog-log-slower-than 0", "HGETALL cart:"+cookie)
		if log := web.Do("SLOWLOG GET 1"); !strings.Contains(log, "HGETALL cart:01234567... (db 1)") {
			t.Errorf("the slow log is %s", log)
		}
	})
}

func TestHotNamesASilentNode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 3)
		stopped := s.Followers()[0]
		stopped.Stop()
		c := s.Direct("shop", s.Leader()).Connect()
		r := hotDuring(s, s.Leader(), func() { c.Must("GET k") })
		if !slices.Equal(r.Missing, []string{stopped.Config.Name}) || r.Requests != 1 {
			t.Errorf("got %+v", r)
		}
	})
}
