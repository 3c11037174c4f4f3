package admin_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestEraseKeepsWhatOthersMayNeed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 3)
		s.Allow("shop", access.Rule{Write: access.Grant{Databases: []int{0, 1, 2, 3, 40}},
			Read: access.Grant{Databases: []int{4}}})
		s.Allow("blog", access.Rule{Write: access.Grant{Databases: []int{2}}, Read: access.Grant{Databases: []int{3}}})
		s.Store("k", 0, 1, 2, 3, 4, 5, 40)
		kept := raftstore.Limit{MaxKeys: 9, Keep: true}
		for _, db := range []uint8{1, 2, 40} {
			s.Limit(db, kept)
		}
		check := s.wantNoChange()
		plan := s.do(dryRun(erasing("shop"))).Databases
		check()
		s.wantKeysIn(0, 1, 2, 3, 4, 5, 40)

		wantEqual(t, s.do(erasing("shop")).Databases, plan)
		s.wantKeysIn(0, 2, 3, 4, 5)
		s.WantLimits("after erasing", map[uint8]raftstore.Limit{2: kept})
		s.wantError(erasing("shop"), http.StatusNotFound, "there is no rule for shop")
	})
}

func TestEraseOfDatabaseZeroKeepsFunctionsAndRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		const library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
		_, err := s.Direct("").Connect().Conn.Do("FUNCTION", "LOAD", library)
		testutil.OK(t, err)
		s.Allow("blog", adminsite.Writing(1))
		s.Limit(1, raftstore.Limit{MaxKeys: 9})
		s.Allow("shop", adminsite.Writing(0))
		s.do(admin.AccessRequest{Do: "default", Name: "none"})
		s.Store("k", 0)
		s.do(erasing("shop"))

		s.Direct("blog").Connect("SELECT 1").Want("FCALL f 0", "7")
		s.WantLimits("after erasing", map[uint8]raftstore.Limit{1: {MaxKeys: 9}})
		if _, err := s.Leader().Load(s.Context(), []byte("k"), false); err != wire.NotOK {
			t.Errorf("reading the erased key: got %v", err)
		}
	})
}

func TestEraseWhileTheApplicationWrites(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 3)
		s.Allow("proxy1", servesAll)
		s.Allow("proxy2", access.Rule{All: true})
		s.do(admin.AccessRequest{Do: "default", Name: "none"})
		s.do(adding("shop", mebibyte))
		s.do(adding("blog", 0))
		writers := []fronttest.RedisConn{s.Proxied("shop").Connect("SELECT 3")}
		for _, e := range []testsite.Endpoint{s.Direct("", s.Followers()[1]), s.AuthProxy("proxy1"),
			s.AuthProxy("proxy2")} {
			writers = append(writers, s.login(e, "shop", len(writers)))
			s.login(e, "blog", 4).Must("SET k v")
		}
		var all sync.WaitGroup
		for _, c := range writers {
			c.Must("SET k v")
			all.Go(func() {
				for i := 0; i < 200 && !fronttest.Failed(c.Do(fmt.Sprint("SET k", i, " v"))); i++ {
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
		s.do(erasing("shop"))
		all.Wait()
		s.wantKeysIn(4)
	})
}

func TestEraseReportsAnUnrestrictedWriter(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.Allow("shop", adminsite.Writing(1, 2))
		c := s.Direct("shop").Connect("SELECT 2") // Without its rule, the client has the default.
		var writer sync.WaitGroup
		writer.Go(func() {
			for range 40 {
				c.Do("SET k v")
				time.Sleep(access.Lease / 4)
			}
		})
		s.wantError(erasing("shop"), http.StatusConflict, "dc_admin flush records -db 2")
		writer.Wait()
	})
}

func TestFailedEraseCanBeRepeated(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.do(adding("shop", mebibyte))
		s.Store("k", 1, 2, 3)
		s.BeforeCommit = func() error { return wire.Disconnected }
		s.wantError(erasing("shop"), http.StatusServiceUnavailable, "repeat the command")
		s.DialAuth(s.Direct("")).Want("AUTH "+passwordOf("shop"), "-WRONGPASS")

		s.BeforeCommit = nil
		s.do(erasing("shop"))
		s.wantKeysIn()
		s.WantLimits("after erasing", nil)
		wantEqual(t, s.Policy().IsZero(), true)
	})
}

// TestEraseWithConcurrentChange makes a change just before the commit that would erase the databases 1 to 3.
func TestEraseRemovesALimitThatHasTwoRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.do(adding("shop", mebibyte))
		key := dblimit.Limit{MaxKeys: 1}.Key(2) // This is what a concurrent "dc_admin limit" commits.
		_, err := s.Leader().Commit(s.Context(), []wire.Part{{Do: wire.DoStore, Key: key}})
		testutil.OK(t, err)
		s.do(erasing("shop"))
		s.WantLimits("after erasing", nil)
	})
}

func TestEraseWithConcurrentChange(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(*site)
		complaint string
		remaining []int
	}{
		"sharing":     {change: func(s *site) { s.Allow("blog", adminsite.Writing(1)) }, remaining: []int{1, 9}},
		"a new limit": {change: func(s *site) { s.Limit(2, raftstore.Limit{MaxKeys: 5}) }, remaining: []int{9}},
		"a new owner": {remaining: []int{1, 9}, change: func(s *site) {
			s.do(erasing("shop"))
			s.do(adding("blog", 0))
			s.Store("k", 1)
		}},
		"an unconfirmed database": {change: func(s *site) { s.Allow("shop", adminsite.Writing(1, 9)) },
			complaint: "database 9 would be erased too"},
		"a new password": {change: func(s *site) { s.do(adding("shop", 0)) }, complaint: "given a password again"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startSite(t, 1)
			s.do(adding("shop", mebibyte))
			s.Store("k", 1, 2, 3, 9)
			s.BeforeCommit = func() error {
				s.BeforeCommit = nil
				test.change(s)
				return nil
			}
			req := erasing("shop")
			req.Confirmed = []int{1, 2, 3}
			if test.complaint != "" {
				s.wantError(req, http.StatusConflict, test.complaint)
				s.wantKeysIn(1, 2, 3, 9)
				return
			}
			s.do(req)
			s.wantKeysIn(test.remaining...)
			s.WantLimits("after erasing", nil)
		})
	}
}

func TestAddAndEraseInAFullCluster(t *testing.T) {
	for name, limit := range map[string]func(*raftstore.Config){
		"memory": func(cfg *raftstore.Config) { cfg.KeyMemory = 64 << 10 },
		"keys":   func(cfg *raftstore.Config) { cfg.Sessions = 100 },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startSite(t, 1, limit)
			s.do(adding("shop", 0))
			s.Limit(1, raftstore.Limit{Keep: true})
			fill := func(db uint8) (stored int) {
				for ; stored < 1000; stored++ {
					key := fmt.Append(nil, stored, strings.Repeat("k", 200))
					_, err := s.Leader().Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db, Key: key}})
					if errors.Is(err, store.ErrFull) {
						return stored
					}
					testutil.OK(t, err)
				}
				t.Fatal("no key was refused")
				return stored
			}
			fill(1)
			s.Limit(9, raftstore.Limit{Keep: true})
			fill(9) // This uses up the margin of the smaller databases.
			s.do(adding("blog", mebibyte))
			s.do(erasing("shop"))
			testutil.Eventually(t, "there is room again", func() bool {
				return !fronttest.Failed(s.login(s.Direct(""), "blog", 4).Do("SET login a"))
			})
		})
	}
}

// TestRemovalForgetsSubscribers lets a proxy die, so that it cannot withdraw its counts.
func TestRemovalForgetsSubscribers(t *testing.T) {
	for _, req := range []admin.AccessRequest{{Do: "remove", Name: "shop"}, erasing("shop")} {
		testutil.RunBubble(t, fmt.Sprint("erase=", req.Erase), func(t *testing.T) {
			s := startSite(t, 1)
			s.Allow("proxy*", servesAll)
			s.do(adding("shop", 0))
			dying, other := s.AuthProxy("proxy1"), s.AuthProxy("proxy2")
			s.login(dying, "shop", 1).Must("SUBSCRIBE orders-of-alice")
			hasChannel := func() bool {
				return strings.Contains(s.login(other, "shop", 1).Do("PUBSUB CHANNELS"), "orders-of-alice")
			}
			testutil.Eventually(t, "the other proxy sees the subscriber", hasChannel)
			dying.Proxy.Close()
			s.do(req)
			s.do(adding("shop", 0))
			if hasChannel() {
				t.Error("the name's new owner sees a channel of its predecessor")
			}
		})
	}
}
