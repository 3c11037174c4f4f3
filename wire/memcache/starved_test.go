package memcache_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// startStarving starts a server with the budget b, whose requests may hold almost nothing. It returns its address.
func startStarving(t *testing.T, b *budget.Budget) string {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	s, err := memcache.New(memcache.Config{Store: m, Limits: memcache.Limits{MaxHeld: 1}})
	testutil.OK(t, err)
	serve.Of(s).SetBudget(b)
	l := testutil.Listen(t, "tcp")
	go s.ServeDatabase(l, 1)
	t.Cleanup(func() { s.Close() })
	return l.Addr().String()
}

// largeSets has a set of the key "a" for each protocol, with a value of 256 KiB, and the start of its two responses.
var largeSets = map[string]struct{ header, trailer, stored, refused string }{
	"text": {"set a 0 0 262144\r\n", "\r\n", "STORED", "SERVER_ERROR out of memory"},
	"meta": {"ms a 262144 c\r\n", "\r\n", "HD", "SERVER_ERROR out of memory"},
	"binary": {"\x80\x01\x00\x01\x08\x00\x00\x00\x00\x04\x00\x09" + strings.Repeat("\x00", 20) + "a", "",
		"\x81\x01\x00\x00\x00\x00\x00\x00", "\x81\x01\x00\x00\x00\x00\x00\x82"},
}

func TestSetThatWaitsForMemoryKeepsTheOldValue(t *testing.T) {
	for name, set := range largeSets {
		for i := range 2 {
			testutil.RunBubble(t, fmt.Sprint(name, " pool ", i), func(t *testing.T) {
				b := budget.New(budget.MinSize)
				address := startStarving(t, b)
				user, c := fronttest.Dial(t, address), fronttest.Dial(t, address)
				user.Send("set a 0 0 3\r\nold\r\n")
				user.Want("STORED\r\n")
				pool := []*budget.Pool{b.Input, b.Requests}[i]
				testutil.OK(t, pool.Take(t.Context(), pool.Limit()))
				c.Send(set.header + strings.Repeat("x", 1<<18) + set.trailer)
				c.Want(set.refused)
				user.Send("mg a v\r\n")
				user.Want("VA 3\r\nold\r\n")
			})
		}
	}
}

// TestLargeSetSkipsTheLine checks that the parsers tell a value that is too large for a permit by its header.
func TestLargeSetSkipsTheLine(t *testing.T) {
	for name, set := range largeSets {
		testutil.RunBubble(t, name, func(t *testing.T) {
			address := startStarving(t, budget.New(budget.MinSize))
			for range 20 {
				fronttest.Dial(t, address).Send("set b 0 0 30000\r\n" + strings.Repeat("x", 20_000))
			}
			synctest.Wait()
			c, began := fronttest.Dial(t, address), time.Now()
			c.Send(set.header + strings.Repeat("x", 1<<18) + set.trailer)
			c.Want(set.stored)
			if took := time.Since(began); took > 0 {
				t.Errorf("the set has waited for %v", took)
			}
		})
	}
}
