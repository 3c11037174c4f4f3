package sealer_test

import (
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// briefTTL is the TTL of the items that these tests let expire.
const briefTTL = 10 * time.Second

func waitUntilEmpty(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, n := range c.Running() {
		testutil.Eventually(t, "all items have expired", func() bool { return n.Status().Sessions == 0 })
	}
}

// startWithoutKey returns a cluster that has encrypted a login, and was then restarted without its key. The login has
// expired.
func startWithoutKey(t *testing.T, size int) (*testcluster.Cluster, rafttest.Keyring) {
	t.Helper()
	k := rafttest.NewKeyring(t, time.Hour)
	c := testcluster.Start(t, size, k.Install)
	login := wire.Record{Value: []byte("alice"), Timeout: briefTTL}
	_, err := c.Leader().Put(t.Context(), []byte("login"), login, wire.Condition{})
	testutil.OK(t, err)
	c.Agree()
	restartWithKey(c, withoutKey, c.Running()...)
	waitUntilEmpty(t, c)
	return c, k
}

func waitUntilAccepted(t *testing.T, nodes ...*testcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		testcluster.Eventually(t, func() error { return putLogin(t, n, "accepted") })
		testutil.Eventually(t, "the node reports no problem", func() bool {
			s := n.Status()
			return !s.SealMissing && s.SealTrouble == ""
		})
	}
}

func TestRefusalOutlastsTheEncryptedItems(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, k := startWithoutKey(t, 3)
		flushAll := []wire.Part{{Do: wire.DoEmpty}}
		_, err := c.Leader().Commit(t.Context(), flushAll)
		testutil.OK(t, err)
		restartWithKey(c, withoutKey, c.Running()...)
		nodes := c.Running()
		for _, n := range nodes {
			expectRefusal(t, n)
		}

		restartWithKey(c, k.Install, nodes[0])
		expectRefusal(t, nodes[0]) // It may not encrypt yet, because most members could not decrypt.
		restartWithKey(c, k.Install, nodes[1])
		testcluster.Eventually(t, func() error { return putLogin(t, nodes[1], "new") })
		expectRefusal(t, nodes[2])
		restartWithKey(c, k.Install, nodes[2])
		waitUntilAccepted(t, nodes...)
		if plain := c.Leader().Status().Plain; plain != 0 {
			t.Errorf("%d items are stored in plaintext", plain)
		}
	})
}

func TestFlushEndsEncryptionOnAllMembers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, k := startWithoutKey(t, 3)
		absent := c.Followers()[0]
		absent.Stop()
		_, err := c.Leader().FlushRecords(t.Context())
		testutil.OK(t, err)
		absent.Start()
		waitUntilAccepted(t, c.Running()...)
		restartWithKey(c, withoutKey, c.Running()...)
		for _, n := range c.Running() {
			testutil.OK(t, putLogin(t, n, "after a restart"))
		}

		// The decision does not cover a later loss of the key.
		restartWithKey(c, k.Install, c.Running()...)
		for _, n := range c.Running() {
			testutil.Eventually(t, "the node encrypts", func() bool { return !n.Status().SealEnded })
		}
		restartWithKey(c, withoutKey, c.Running()...)
		if err := putLogin(t, c.Leader(), "refused"); err != wire.Disconnected {
			t.Errorf("storing a record returns %v", err)
		}
	})
}

func TestFlushEndsNothingWhileAMemberHasTheKey(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, k := startWithoutKey(t, 3)
		nodes := c.Running()
		restartWithKey(c, k.Install, nodes[0])
		for _, n := range nodes[:2] {
			testutil.Eventually(t, "all members respond", func() bool { // Only such members count.
				members, err := n.Members(t.Context())
				return err == nil && !slices.ContainsFunc(members, func(m raftstore.Member) bool {
					return m.Role == raftstore.RoleUnreachable
				})
			})
			_, err := n.FlushRecords(t.Context())
			testutil.OK(t, err)
			expectRefusal(t, n)
		}
	})
}

func TestMemberThatStillEncryptsUndoesTheEnd(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, rafttest.NewKeyring(t, time.Hour).Install)
		nodes := c.Running()
		for _, n := range nodes {
			testutil.OK(t, putLogin(t, n, "old"))
		}
		nodes[0].Stop()
		restartWithKey(c, withoutKey, nodes[1:]...)
		_, err := c.Leader().FlushRecords(t.Context())
		testutil.OK(t, err)
		waitUntilAccepted(t, nodes[1:]...)
		nodes[0].Start()
		for _, n := range nodes[1:] {
			testutil.Eventually(t, "the node awaits the key", func() bool { return n.Status().SealMissing })
		}
	})
}

func TestNewMemberAwaitsTheKeyToo(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := startWithoutKey(t, 1)
		joiner := c.Add("n2", func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{c.Leader().Config.Peer}
		})
		testutil.OK(t, c.Leader().Grant("n2"))
		joiner.Start()
		joiner.Voters("n1", "n2")
		testutil.Eventually(t, "the new member awaits the key", func() bool { return joiner.Status().SealMissing })
		if err := putLogin(t, joiner, "refused"); err != wire.Disconnected {
			t.Errorf("storing a record returns %v", err)
		}
	})
}

// TestEncryptedItemsShowThatTheKeyIsMissing starts a node that has not recorded the loss, as after an upgrade.
func TestEncryptedItemsShowThatTheKeyIsMissing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, rafttest.NewKeyring(t, time.Hour).Install)
		n := c.Leader()
		testutil.OK(t, putLogin(t, n, "old"))
		n.Stop()
		id, err := datadir.Read(n.Config.Dir)
		testutil.OK(t, err)
		id.Sealing = false
		testutil.OK(t, id.Save(n.Config.Dir))
		withoutKey(&n.Config)
		n.Start()
		testutil.Eventually(t, "the node awaits the key", func() bool { return n.Status().SealMissing })
	})
}

func TestStoreOfTLSSessionsAwaitsItsKeyToo(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, rafttest.NewKeyring(t, time.Hour).Install)
		n := c.Leader()
		testutil.OK(t, n.Add(t.Context(), []byte("old"), []byte("x"), briefTTL))
		restartWithKey(c, withoutKey, n)
		waitUntilEmpty(t, c)
		expectRefusal(t, n)
		_, err := n.FlushRecords(t.Context())
		testutil.OK(t, err)
		rafttest.Add(t, n.Store, 1)
	})
}

func TestWaitSurvivesAnUpgrade(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := startWithoutKey(t, 1)
		n := c.Leader()
		n.Stop()
		id, err := datadir.Read(n.Config.Dir)
		testutil.OK(t, err)
		id.KeyState = "missing-for-records" // as 0.19.0 writes it
		testutil.OK(t, id.Save(n.Config.Dir))
		n.Start()
		expectRefusal(t, c.Leader())
	})
}
