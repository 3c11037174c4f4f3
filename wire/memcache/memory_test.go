package memcache_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// TestRefusalWithoutMemory checks, for each protocol, that a value is rejected and skipped if no memory becomes
// available in time, and that the connection stays usable.
func TestRefusalWithoutMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := memcache.New(memcache.Config{Store: m,
			Limits: memcache.Limits{MaxHeld: 100_000, RequestTimeout: time.Millisecond}})
		testutil.OK(t, err)
		b := budget.New(64 << 20)
		serve.Of(s).SetBudget(b)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		value := strings.Repeat("x", 0x40000)
		for _, pool := range []*budget.Pool{b.Input, b.Requests} {
			testutil.Eventually(t, "all memory is returned", func() bool { return b.Used() == 0 })
			testutil.OK(t, pool.Take(t.Context(), pool.Limit()))
			c := fronttest.Dial(t, l.Addr().String())
			for _, line := range []string{"set a 0 0 262144", "ms a 262144"} {
				_, err := m.Put(t.Context(), []byte("a"), wire.Record{Value: []byte("old")}, wire.Condition{})
				testutil.OK(t, err)
				c.Send(line + "\r\n" + value + "\r\nmn\r\n")
				c.Want("SERVER_ERROR out of memory storing object\r\nMN\r\n")
				if m.Len() != 1 {
					t.Errorf("%s: the set has deleted the old value", line)
				}
			}
			c = fronttest.Dial(t, l.Addr().String())
			c.Send("\x80\x01\x00\x01\x08\x00\x00\x00\x00\x04\x00\x09" + strings.Repeat("\x00", 20) + "a" + value +
				"\x80\x0a" + strings.Repeat("\x00", 22))
			c.Want("\x81\x01\x00\x00\x00\x00\x00\x82")
			_, err := io.ReadFull(c, make([]byte, 16+len("Out of memory")))
			testutil.OK(t, err)
			c.Want("\x81\x0a")
			pool.Give(pool.Limit())
		}
		if m.Len() != 1 {
			t.Errorf("got %d stored records, want 1", m.Len())
		}
	})
}
