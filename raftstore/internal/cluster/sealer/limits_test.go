package sealer_test

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// loseKeyOfLimit returns an encrypted node with a limit, after a restart with the given key and a flush of its records.
func loseKeyOfLimit(t *testing.T, install func(*raftstore.Config)) *testcluster.Node {
	t.Helper()
	c := testcluster.Start(t, 1, rafttest.NewKeyring(t, time.Hour).Install)
	n := c.Leader()
	testutil.OK(t, n.ChangeLimit(t.Context(), 1, func(l *raftstore.Limit) { l.MaxKeys = 100 }))
	testutil.OK(t, putLogin(t, n, "old"))
	restartWithKey(c, install, n)
	if items := n.Status().Undecryptable; items != 1 {
		t.Errorf("the node cannot decrypt %d items, want only the login", items)
	}
	_, err := n.FlushRecords(t.Context())
	testutil.OK(t, err)
	waitUntilAccepted(t, n)
	return n
}

func expectLimit(t *testing.T, n *testcluster.Node) {
	t.Helper()
	testutil.OK(t, n.ChangeLimit(t.Context(), 1, func(l *raftstore.Limit) {
		if l.MaxKeys != 100 {
			t.Errorf("the limit is %+v", l)
		}
	}))
}

func TestLimitOutlastsTheEndOfEncryption(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) { expectLimit(t, loseKeyOfLimit(t, withoutKey)) })
}

func TestLimitIsResealedWithoutItsRing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := loseKeyOfLimit(t, rafttest.NewKeyring(t, time.Hour).Install)
		testutil.Eventually(t, "no record has the lost ring", func() bool { return n.Status().OlderRecords == 0 })
		expectLimit(t, n)
	})
}
