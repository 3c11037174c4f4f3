package memcache_test

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// otherDB stands for the databases other than 0, in which commands take another path through the server.
const otherDB = 5

// databases lists one database for each path.
var databases = []uint8{0, otherDB}

// eachDatabase runs test in a bubble for each element of databases.
func eachDatabase(t *testing.T, test func(t *testing.T, db uint8)) {
	for _, db := range databases {
		testutil.RunBubble(t, fmt.Sprint("database ", db), func(t *testing.T) { test(t, db) })
	}
}

// runInEachDatabase is like eachDatabase, but in a subtest with the given name.
func runInEachDatabase(t *testing.T, name string, test func(t *testing.T, db uint8)) {
	t.Run(name, func(t *testing.T) { eachDatabase(t, test) })
}

// start runs a server with cfg until the test finishes, and returns the server and its TCP address. If cfg.Store is
// nil, it uses a new in-memory store.
func start(t testing.TB, cfg memcache.Config) (*memcache.Server, string) {
	t.Helper()
	return startAt(t, cfg, "tcp", 0)
}

// startAt is like start, but serves the database db on the given network.
func startAt(t testing.TB, cfg memcache.Config, network string, db uint8) (*memcache.Server, string) {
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
	testutil.Serve(t, l, fronttest.InDatabase(s, db))
	return s, l.Addr().String()
}
