package raftstore

import (
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFirstReadinessCheckFollowsTheBootstrap checks that a new standalone node caches no failure from before it was a
// member of its cluster.
func TestFirstReadinessCheckFollowsTheBootstrap(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, err := Open(Config{Dir: t.TempDir()})
		testutil.OK(t, err)
		defer s.Close()
		synctest.Wait()
		testutil.OK(t, s.node.Load().catchUp.Load().err)
	})
}
