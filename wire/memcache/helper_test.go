package memcache_test

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// start runs a server with cfg until the test finishes, and returns the server and its TCP address. If cfg.Store is
// nil, it uses a new in-memory store.
func start(t testing.TB, cfg memcache.Config) (*memcache.Server, string) {
	t.Helper()
	return startAt(t, cfg, "tcp")
}

func startAt(t testing.TB, cfg memcache.Config, network string) (*memcache.Server, string) {
	t.Helper()
	if cfg.Store == nil {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		cfg.Store = m
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = testutil.Timeout // avoid spurious timeouts on a busy machine
	}
	s, err := memcache.New(cfg)
	testutil.OK(t, err)
	l := testutil.Listen(t, network)
	testutil.Serve(t, l, s)
	return s, l.Addr().String()
}
