package sealer_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

func putLogin(t *testing.T, n *testcluster.Node, key string) error {
	_, err := n.Put(rafttest.Ctx(t), []byte(key), wire.Record{Value: []byte("alice")}, wire.Condition{})
	return err
}

func withoutKey(cfg *raftstore.Config) { cfg.Seal = "" }

// expectRefusal checks that n stores neither a record nor a session, and says why.
func expectRefusal(t *testing.T, n *testcluster.Node) {
	t.Helper()
	if err := putLogin(t, n, "refused"); err != wire.Disconnected {
		t.Errorf("storing a record returns %v", err)
	}
	if err := n.Add(rafttest.Ctx(t), []byte("refused"), []byte("x"), time.Hour); err != wire.Disconnected {
		t.Errorf("storing a session returns %v", err)
	}
	if trouble := n.Status().SealTrouble; !strings.Contains(trouble, "it refuses writes") {
		t.Errorf("the status says %q", trouble)
	}
}

func TestWrongKeyStoresNothing(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"a new key", "no key"} {
		testutil.RunBubble(t, fault, func(t *testing.T) {
			right, wrong := rafttest.NewKeyring(t, time.Hour), withoutKey
			if fault == "a new key" {
				wrong = rafttest.NewKeyring(t, time.Hour).Install
			}
			c := testcluster.Start(t, 3, right.Install)
			testutil.OK(t, putLogin(t, c.Leader(), "old"))
			testutil.OK(t, c.Leader().ChangeLimit(t.Context(), 1, func(l *raftstore.Limit) { l.MaxKeys = 100 }))
			c.Agree()
			restartWithKey(c, wrong, c.Running()...)
			for _, n := range c.Running() {
				expectRefusal(t, n)
			}

			restartWithKey(c, right.Install, c.Running()...)
			if _, err := c.Leader().Load(rafttest.Ctx(t), []byte("refused"), true); err != wire.NotOK {
				t.Errorf("reading the refused record returns %v", err)
			}
			testutil.OK(t, putLogin(t, c.Leader(), "new"))

			restartWithKey(c, wrong, c.Running()...)
			_, err := c.Leader().FlushRecords(t.Context())
			testutil.OK(t, err)
			testutil.OK(t, putLogin(t, c.Leader(), "after the flush"))
		})
	}
}

func TestOnlyTLSSessionsNeedSomeKey(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, rafttest.NewKeyring(t, time.Hour).Install)
		n := c.Leader()
		rafttest.Add(t, n.Store, 1)
		restartWithKey(c, withoutKey, n)
		expectRefusal(t, n)
		restartWithKey(c, rafttest.NewKeyring(t, time.Hour).Install, n)
		rafttest.Add(t, n.Store, 2)

		// A node that has carried on is not stopped by the old items.
		testutil.OK(t, putLogin(t, n, "first"))
		n.Restart()
		testutil.OK(t, putLogin(t, n, "second"))
	})
}

func TestMergedKeyEndsTheRefusal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		original, wrong := rafttest.NewKeyring(t, time.Hour), rafttest.NewKeyring(t, time.Hour)
		c := testcluster.Start(t, 1, original.Install)
		n := c.Leader()
		testutil.OK(t, putLogin(t, n, "old"))
		restartWithKey(c, wrong.Install, n)
		expectRefusal(t, n)
		testutil.OK(t, offline.MergeSealKey(wrong.Path, original.Path))
		rafttest.ReloadSealKey(t, n, wrong.Path)
		testutil.OK(t, putLogin(t, n, "new"))
	})
}
