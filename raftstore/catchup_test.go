package raftstore_test

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A leader reads about as much of its log as it sends to a follower that is behind, however large the entries are.
func TestCatchUpWithLargeEntries(t *testing.T) {
	testutil.Bubble(t, testCatchUpWithLargeEntries)
}

func testCatchUpWithLargeEntries(t *testing.T) {
	c := testcluster.Start(t, 3, raftstore.WatchDisk)
	behind := c.Followers()[0]
	behind.Stop()
	const entries = 3
	for range entries {
		_, err := c.Leader().Put(ctxFor(t, requestTimeout), []byte("key"), wire.Record{Value: make([]byte, wire.MaxValue)},
			wire.Condition{})
		testutil.OK(t, err)
	}
	c.Agree()
	c.Stop() // none of the entries is in memory any more
	for _, n := range c.Nodes {
		if n != behind {
			n.Start()
		}
	}
	add(t, c.Leader().Store, 1)
	c.Agree()
	leader := c.Leader()
	before := leader.LogBytesRead()
	behind.Start()
	c.Agree()
	if read := leader.LogBytesRead() - before; read < entries*wire.MaxValue || read > 3*entries*wire.MaxValue {
		t.Errorf("%d MiB were read for %d", read>>20, entries)
	}
}
