package serve

import (
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestQueuedRequestsFollowMaxHeld checks that a server with little memory queues fewer small requests, and refuses
// none.
func TestQueuedRequestsFollowMaxHeld(t *testing.T) {
	const clients, requests = 48, 48 * defaultMaxInFlight
	for _, c := range []struct {
		name                 string
		maxHeld, least, most int
	}{
		{"the default, divided among three servers", defaultMaxHeld / 3, requests, requests},
		{"less memory", 16 << 20, 16 << 10, 16<<10 + clients*minOpenRequests},
		{"little memory", 1 << 20, 10_000, 10_000 + clients*minOpenRequests},
	} {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			cfg := newLines().config()
			cfg.Inline, cfg.Limits = true, Limits{MaxHeld: c.maxHeld, MaxConns: defaultMaxConns}
			s := newServer(t, cfg)
			for range clients {
				nc := dialPipe(s)
				defer nc.Close()
				go io.WriteString(nc, strings.Repeat("do key\n", defaultMaxInFlight))
			}
			synctest.Wait()
			stats := s.Stats()
			if n := int(stats.InFlight); n < c.least || n > c.most || stats.Overloaded != 0 {
				t.Errorf("%d requests are queued and %d refused, want %d to %d and none", n, stats.Overloaded, c.least,
					c.most)
			}
		})
	}
}

func TestQueuedKeyTakesASmallBuffer(t *testing.T) {
	runtime.GC() // Two collections empty the pools.
	runtime.GC()
	var call Call
	if kept := call.Keep([]byte("PHPREDIS_SESSION:abcdefghijklmnopqrstuvwxyz")); cap(kept) > 128 {
		t.Errorf("a key of %d bytes takes %d bytes", len(kept), cap(kept))
	}
}
