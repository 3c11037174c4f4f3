package keyspace_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestSequentialClientsShareRequests lets the clients of one sender increment a key in a loop. Without the group commit
// delay they would split into two alternating groups, and need two requests per round.
func TestSequentialClientsShareRequests(t *testing.T) {
	const clients, rounds = 4, 50
	const commitTime, thinkTime = 4 * time.Millisecond, 100 * time.Microsecond // on the fake clock
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.leaderStore.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
			time.Sleep(commitTime)
			return c.Commit(ctx, parts)
		}
		sender := c.newSender()
		start := make(chan struct{})
		var wg sync.WaitGroup
		for range clients {
			txn := c.forwardable(incrementK)
			wg.Go(func() {
				<-start
				for range rounds {
					testutil.OK(t, sender.Do(t.Context(), txn))
					time.Sleep(thinkTime)
				}
			})
		}
		close(start)
		wg.Wait()
		c.leaderStore.wantK(t, strconv.Itoa(clients*rounds))
		if n := len(c.requests); n < rounds || n > rounds+2 {
			t.Errorf("%d rounds took %d requests, want one request per round", rounds, n)
		}
	})
}
