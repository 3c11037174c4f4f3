package restore_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

// TestRestoreAfterClockJump checks that no restored item outlives its encryption key.
func TestRestoreAfterClockJump(t *testing.T) { testutil.Bubble(t, testRestoreAfterClockJump) }

func testRestoreAfterClockJump(t *testing.T) {
	c := testcluster.New(t)
	keyring := rafttest.NewKeyring(t, time.Hour)
	start := func(name string) *testcluster.Node {
		n := c.Add(name, keyring.Install)
		n.Start()
		testutil.OK(t, n.Add(t.Context(), []byte("session"), []byte("x"), time.Hour))
		return n
	}
	jumped := start("jumped")
	for key, ttl := range map[string]time.Duration{"hour": time.Hour, "day": 24 * time.Hour, "forever": 0} {
		_, err := jumped.Put(t.Context(), []byte(key), wire.Record{Value: []byte("x"), Timeout: ttl}, wire.Condition{})
		testutil.OK(t, err)
	}
	file := backupOf(t, jumped)
	rafttest.JumpAhead(t, jumped.Store, 9*time.Hour)
	testutil.Eventually(t, "the keys are erased", func() bool {
		rings, err := offline.ShowSealKey(jumped.Config.Seal)
		return err == nil && time.Until(rings[0].Until) > 8*time.Hour
	})
	withOldKeys := start("old-keys")
	withAdvancedKeys := start("advanced-keys")
	rafttest.ReloadSealKey(t, withAdvancedKeys, jumped.Config.Seal)

	for _, test := range []struct {
		node              *testcluster.Node
		restored, records int
		keyErased         uint64
		dayTTL            time.Duration
	}{
		{jumped, 2, 2, 2, 16 * time.Hour},
		{withAdvancedKeys, 2, 2, 2, 24 * time.Hour},
		{withOldKeys, 4, 3, 0, 24 * time.Hour},
	} {
		name := test.node.Config.Name
		done, err := test.node.Restore(t.Context(), bytes.NewReader(file), true)
		testutil.OK(t, err)
		if done.Sessions != test.restored || done.Records != test.records || done.KeyErased != test.keyErased {
			t.Errorf("%s: got %+v", name, done)
		}
		r, err := test.node.Load(t.Context(), []byte("day"), true)
		if err != nil || r.Timeout.Round(time.Hour) != test.dayTTL {
			t.Errorf("%s: got the TTL %v, %v, want %v", name, r.Timeout, err, test.dayTTL)
		}
	}
}
