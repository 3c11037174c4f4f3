package resp_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// start runs a server on a local TCP port until the test ends, and returns the server and its address. It uses a new
// in-memory store if cfg.Store is nil.
func start(t testing.TB, cfg resp.Config) (*resp.Server, string) {
	t.Helper()
	return startAt(t, cfg, "tcp")
}

func startAt(t testing.TB, cfg resp.Config, network string) (*resp.Server, string) {
	t.Helper()
	if cfg.Store == nil {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		cfg.Store = m
	}
	if cfg.RequestTimeout == 0 {
		// Use a generous timeout, so that requests do not time out on a busy machine.
		cfg.RequestTimeout = testutil.Timeout
	}
	s, err := resp.New(cfg)
	testutil.OK(t, err)
	l := testutil.Listen(t, network)
	testutil.Serve(t, l, s)
	return s, l.Addr().String()
}

// command encodes args as a RESP command.
func command(args ...string) string { return fronttest.Command(args...) }
