package resp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestAbandonedStagedPagesExpire cuts a server off from its store after the first commit of a staged tree.
func TestAbandonedStagedPagesExpire(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		s.beforeCommit.Store(new(func([]wire.Part) error {
			if s.commits.Load() > 0 {
				return wire.Disconnected
			}
			return nil
		}))
		storedPages := func() int {
			keys, err := inspect.Of(s.memory).ListPages(t.Context(), 0)
			testutil.OK(t, err)
			return len(keys)
		}
		c := pushClient{serveInBubble(t, s)()}
		c.eval("for i = 1, 100 do redis.call('RPUSH', KEYS[1], string.rep('x', 45000)) end", "l")
		c.Want(notExecuted)
		if storedPages() == 0 {
			t.Fatal("no pages were staged")
		}
		synctest.Sleep(2 * time.Minute)
		if n := storedPages(); n > 0 {
			t.Errorf("%d staged pages are left", n)
		}
	})
}
