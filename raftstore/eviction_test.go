package raftstore_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

// awaitEviction waits until the leader has brought each database that is not kept within its limit.
func awaitEviction(s *testsite.Site) {
	s.T.Helper()
	testutil.Eventually(s.T, "the surplus is evicted", func() bool {
		return !slices.ContainsFunc(s.Leader().Status().Databases.List(), func(d raftstore.Database) bool {
			return !d.Keep && d.Full > 1
		})
	})
}

// TestThreeApplications runs a cache that never stops filling, a site with logins and TLS sessions, and a kept queue on
// one cluster at its limit, and kills the leader.
func TestThreeApplications(t *testing.T) {
	for name, limit := range map[string]func(*raftstore.Config){
		"keys":  func(cfg *raftstore.Config) { cfg.Sessions = 1000 },
		"bytes": func(cfg *raftstore.Config) { cfg.Sessions, cfg.MaxBytes = 0, 4<<20 },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			testutil.Large(t)
			s := testsite.StartWithRules(t, 3, limit)
			s.Allow("jobs", access.Rule{Write: access.Grant{Databases: []int{2}}})
			s.Limit(2, raftstore.Limit{Keep: true})
			shop, page := s.Proxied("shop"), strings.Repeat("x", 4000)
			cache, logins := s.Proxied("blog").Connect("SELECT 3"), shop.Connect("SELECT 1")
			queue := s.Proxied("jobs").Connect("SELECT 2")

			var stop atomic.Bool
			var pages atomic.Int64
			var filler sync.WaitGroup
			defer filler.Wait()
			defer stop.Store(true)
			filler.Go(func() {
				for ; !stop.Load(); time.Sleep(5 * time.Millisecond) {
					reply := cache.Do(fmt.Sprint("SET page:", pages.Add(1), " ", page, " EX 86400"))
					if strings.HasPrefix(reply, fronttest.OOM) || reply == fronttest.Closed {
						t.Errorf("the cache got %s", reply)
						return
					}
				}
			})
			for pages.Load() < 1200 && !t.Failed() {
				synctest.Sleep(time.Second)
			}

			const users = 80
			for i := range users {
				if i == users/2 {
					s.Leader().Stop()
				}
				// While there is no leader, a write may time out. It must never be refused for lack of space.
				for c, command := range map[fronttest.RedisConn]string{
					logins: fmt.Sprint("SET login:", i, " ", page, " EX 1440"),
					queue:  fmt.Sprint("HSET job:", i, " data ", page),
				} {
					testutil.Eventually(t, "the write is acknowledged", func() bool {
						reply := c.Do(command)
						if strings.HasPrefix(reply, fronttest.OOM) {
							t.Fatalf("%.12s: %s", command, reply)
						}
						return !fronttest.Failed(reply)
					})
				}
				testutil.OK(t, shop.Proxy.Add(s.Context(), fmt.Append(nil, i), []byte(page), 5*time.Minute))
				synctest.Sleep(100 * time.Millisecond) // The cache turns over completely while the users arrive.
			}
			logins.Want("DBSIZE", fmt.Sprint(users))
			queue.Want("DBSIZE", fmt.Sprint(users))
			for i := range users {
				if data, err := shop.Proxy.Get(s.Context(), fmt.Append(nil, i)); string(data) != page {
					t.Errorf("TLS session %d cannot be resumed: %v", i, err)
				}
			}
			for _, n := range s.Running() {
				if list := n.Status().Databases.List(); list[0].Evicted+list[1].Evicted > 0 || list[2].Evicted < 1000 {
					t.Errorf("%s has the databases %+v, want evictions only from the cache", n.Config.Name, list)
				}
			}
		})
	}
}

func TestLimitsThroughCommands(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		s := testsite.StartWithRules(t, 1)
		s.Limit(0, raftstore.Limit{MaxKeys: 2})
		s.Limit(1, raftstore.Limit{MaxKeys: 2, Keep: true})
		e := via(s, "shop")
		c := e.Connect("SET a 1", "SET b 1", "SET c 1")
		awaitEviction(s)
		c.Want("EXISTS a", "0")
		c.Must("COPY b b DB 1", "MOVE c 1", "SET d 1")
		c.Want("MOVE d 1", fronttest.OOM)
		c.Want("COPY d d DB 1", fronttest.OOM)
		c.Must("MULTI", "DEL d", "SELECT 1", "SET e 1")
		c.Want("EXEC", fronttest.OOM)
		c.Must("SELECT 0")
		c.Want("EXISTS b d", "2")
		c.Must("SELECT 1", "SET b longer", "EXPIRE b 100", "RENAME b renamed", "DEL c", "SET e 1")
		c.Want("SET f 1", fronttest.OOM)

		// memcached's keys are in database 0.
		for _, key := range []string{"x", "y", "z"} {
			fronttest.Expect(t, "set", strings.TrimSpace(e.MemcachedRaw("set "+key+" 0 0 1\r\nv\r\n")), "STORED")
		}
		awaitEviction(s)
		e.Connect().Want("EXISTS x y z", "2")
		s.Limit(0, raftstore.Limit{MaxKeys: 2, Keep: true})
		if got := e.MemcachedRaw("set x 0 0 1\r\nv\r\n"); !strings.Contains(got, "SERVER_ERROR out of memory") {
			t.Errorf("set in a full, kept database: got %q", got)
		}
	})
}

// TestFullQueueDrains checks that each kind of removal works in a kept database that is far above its limits, from a
// paged collection down to an empty one.
func TestFullQueueDrains(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		const n = 300
		s := testsite.Start(t, 1)
		c, r := s.Direct("").Connect("XGROUP CREATE stream g 0 MKSTREAM"), rand.New(rand.NewPCG(1, 1))
		var names, commands []string
		for i := range n {
			name := fmt.Sprint(i, strings.Repeat("x", r.IntN(2)*r.IntN(400)))
			names = append(names, name)
			commands = append(commands, "RPUSH list "+name, "SADD set "+name, "HSET hash "+name+" v",
				fmt.Sprint("ZADD zset ", i, " ", name), fmt.Sprint("XADD stream ", i+1, "-1 f ", name))
		}
		c.Must(append(commands, "XREADGROUP GROUP g c STREAMS stream >")...)
		s.Limit(0, raftstore.Limit{MaxKeys: 1, MaxBytes: 1, Keep: true})
		c.Want("RPUSH list job", fronttest.OOM)
		for _, i := range r.Perm(n) {
			id := fmt.Sprint(i+1, "-1")
			for _, command := range []string{"LREM list 1 " + names[i], "SREM set " + names[i], "HDEL hash " + names[i],
				"ZREM zset " + names[i], "XACK stream g " + id, "XDEL stream " + id} {
				c.Want(command, "1")
			}
		}
		c.Want("DBSIZE", "1")
	})
}

// TestConsumersMayExceedTheLimit checks that consumers that add data can work in a full, kept database, and that their
// margin is bounded and closed to producers.
func TestConsumersMayExceedTheLimit(t *testing.T) {
	for name, size := range map[string]int{"flat": 100, "paged": 2000} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s, job := testsite.Start(t, 1), strings.Repeat("x", size)
			c := s.Direct("").Connect("XGROUP CREATE stream g 0 MKSTREAM", "SET counter 1")
			for i := range 20 {
				c.Must(fmt.Sprint("XADD stream ", i+1, "-1 f ", job), "RPUSH waiting "+job)
			}
			full := s.Leader().Status().Databases.List()[0].Bytes
			s.Limit(0, raftstore.Limit{MaxBytes: full, Keep: true})
			c.Must("XREADGROUP GROUP g first COUNT 2 STREAMS stream >", "XCLAIM stream g second 0 1-1",
				"XAUTOCLAIM stream g third 0 0", "LMOVE waiting active LEFT RIGHT")
			take := "EVAL redis.call('lmove','waiting','active','left','right')redis.call('set','lock',ARGV[1]) 0 "
			c.Must(take + job)
			c.Want(take+strings.Repeat("x", int(full/5)), fronttest.OOM)
			for _, command := range []string{"XADD stream * f v", "RPUSH waiting v", "SET k v",
				"EVAL redis.call('del','counter')redis.call('rpush','waiting','a~longer~job') 0"} {
				c.Want(command, fronttest.OOM)
			}
		})
	}
}

func TestLimitsAreData(t *testing.T) {
	key := filepath.Join(t.TempDir(), "seal.key")
	testutil.Bubble(t, func(t *testing.T) {
		_, err := offline.CreateSealKey(key, time.Hour)
		testutil.OK(t, err)
		s := testsite.Start(t, 1, func(cfg *raftstore.Config) { cfg.Seal = key })
		n, want := s.Leader(), map[uint8]raftstore.Limit{0: {MaxBytes: 1 << 20}, 15: {MaxKeys: 1, Keep: true}}
		s.Limit(0, raftstore.Limit{MaxKeys: 5})
		for db, l := range want {
			s.Limit(db, l)
		}
		c := s.Direct("").Connect("SET k v", "FLUSHALL", "SET k v")
		c.Want("KEYS *", c.Do("KEYS k"))
		c.Want("DBSIZE", "1")
		_, err = n.FlushRecords(s.Context())
		testutil.OK(t, err)
		s.WantLimits("after a flush", want)
		n.Restart()
		s.WantLimits("after a restart", want)

		var file bytes.Buffer
		testutil.OK(t, n.Backup(s.Context(), &file))
		s.Limit(0, raftstore.Limit{Keep: true})
		s.Limit(15, raftstore.Limit{})
		s.WantLimits("after a removal", map[uint8]raftstore.Limit{0: {Keep: true}})
		_, err = n.Restore(s.Context(), bytes.NewReader(file.Bytes()), true)
		testutil.OK(t, err)
		want[0] = raftstore.Limit{Keep: true}
		s.WantLimits("after a restore", want)
		s.Limit(0, raftstore.Limit{})
		delete(want, 0)
		s.WantLimits("after the removal of a restored limit", want)

		n.Stop()
		_, err = offline.Recover(s.Context(), n.Config.Dir, nil, true)
		testutil.OK(t, err)
		n.Start()
		s.WantLimits("after a recovery", want)
		s.Direct("").Connect("SELECT 15", "SET a 1").Want("SET b 1", fronttest.OOM)
	})
}

// TestIdleClusterReachesALoweredLimit checks that eviction continues without clients' writes.
func TestIdleClusterReachesALoweredLimit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 1)
		c := s.Direct("").Connect("MSET a 1 b 1 c 1")
		s.Limit(0, raftstore.Limit{MaxKeys: 1})
		testutil.Eventually(t, "one key is left", func() bool { return c.Do("DBSIZE") == "1" })
	})
}
