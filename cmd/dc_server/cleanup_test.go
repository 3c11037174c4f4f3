package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCleanup checks that an unreachable voter is removed after the -cleanup delay, as long as the remaining voters
// form a quorum, and that the cluster keeps serving.
func TestCleanup(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	servers := newCluster(t, ctx, processConfig(t), 5, "-timeout", longTimeout, "-cleanup", "5s")
	add := func(s *daemons.Server, id string) {
		t.Helper()
		c := connect(t, s)
		testutil.OK(t, retryDisconnected(func() error { return c.Add(ctx, []byte(id), []byte("hello"), time.Hour) }))
	}
	for _, s := range servers { // write through every node, so that each is known to have caught up
		add(s, s.Name)
		waitSettled(t, ctx, s)
	}
	servers[3].Kill()
	servers[4].Kill()
	voters := func(want int) {
		t.Helper()
		testutil.Until(t, func() error {
			a := servers[0].Admin()
			defer a.Close()
			members, err := a.Members(ctx)
			if err == nil && len(members) != want {
				err = fmt.Errorf("%d members", len(members))
			}
			return err
		})
	}
	voters(3)
	servers[2].Kill()
	voters(2)
	leader := waitLeader(t, ctx, servers[:2]...)
	testutil.Eventually(t, "the log says that a node was removed", func() bool {
		return strings.Contains(servers[0].Log()+servers[1].Log(), "removed a voter that was unreachable")
	})
	add(leader, "id")
	// Restart the removed node. The two remaining voters tell it at once that it was removed, and it must then exit.
	testutil.OK(t, servers[2].Start())
	wantExit(t, ctx, servers[2], 3, "this node was removed from its cluster")
}
