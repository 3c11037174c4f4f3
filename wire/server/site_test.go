package server_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// TestNamedClientOfACluster checks that a client reads, watches and counts what its rule allows, and nothing else.
// Through a proxy, the node's server also gets forwarded commands, usage reports and queries for the leader.
func TestNamedClientOfACluster(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		s := testsite.StartWithRules(t, 1)
		blog, ctx := via(s, "blog"), s.Context()
		synctest.Sleep(2 * time.Second) // A proxy learns what the node supports.
		c, err := wireclient.Dial("IP:" + blog.Listen(blog.Wire))
		testutil.OK(t, err)
		defer c.Close()
		filters := []wire.Filter{{Kinds: wire.RecordKinds, DB: 3}}
		_, start, err := c.Events(ctx, wire.Position{}, filters)
		testutil.OK(t, err)

		s.Direct("shop").Connect("SET k secret")
		redis := blog.Connect("SELECT 3", "INCRBY k 2", "SELECT 0")
		redis.Want("INCR k", fronttest.NoPerm)
		synctest.Sleep(2 * time.Second) // A proxy reports its clients' usage.

		records, err := c.Read(ctx, []store.Name{{DB: 3, Key: "k"}}, store.Values)
		if err != nil || string(records[0].Value) != "2" {
			t.Errorf("reading the blog's counter: got %+v, %v", records, err)
		}
		if events, _, err := c.Events(ctx, start, filters); err != nil || len(events) != 1 {
			t.Errorf("got %d events and %v, want 1", len(events), err)
		}
		if counts, err := c.Count(ctx); err != nil || counts[3].Records != 1 {
			t.Errorf("got the counts %v and %v, want one record in database 3", counts, err)
		}
		_, loadErr := c.Load(ctx, []byte("k"), true)
		_, _, scanErr := c.Scan(ctx, 0, 0, 1, nil)
		for what, err := range map[string]error{"Load": loadErr, "Scan": scanErr} {
			if !errors.Is(err, wire.Denied) {
				t.Errorf("%s in the shop's database: got %v, want %v", what, err, wire.Denied)
			}
		}
	})
}
