package raftstore_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func turnOnProxyCache(l *raftstore.Limit) { l.ProxyCache = true }

func TestProxyCacheNeedsItsLevel(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.New(t)
		current := c.Add("current", func(*raftstore.Config) {})
		held := c.Add("held", func(cfg *raftstore.Config) { cfg.HoldLevel = true })
		c.Start()
		ctx := rafttest.Ctx(t)
		testutil.OK(t, current.ChangeLimit(ctx, 1, turnOnProxyCache))
		var backup bytes.Buffer
		testutil.OK(t, current.Backup(ctx, &backup))

		_, restoreErr := held.Restore(ctx, &backup, true)
		limitErr := held.ChangeLimit(ctx, 1, turnOnProxyCache)
		for what, err := range map[string]error{"restore": restoreErr, "limit": limitErr} {
			if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), "-hold-level") {
				t.Errorf("%s: got %v, want a refusal that names the remedy", what, err)
			}
		}
		if list, err := held.Databases(ctx); len(list) > 0 || err != nil {
			t.Errorf("got the databases %+v and the error %v, want no limit", list, err)
		}
	})
}

func TestWritesOfACachedDatabaseAreNotBatched(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 2)
		follower := c.Followers()[0]
		testutil.OK(t, follower.ChangeLimit(rafttest.Ctx(t), 0, turnOnProxyCache))
		c.Agree()
		for _, test := range []struct {
			store.Request
			want bool
		}{
			{store.Request{Op: store.Put}, false},
			{store.Request{Op: store.Erase}, false},
			{store.Request{Op: store.Put, DB: 1}, true},
			{store.Request{Op: store.Add}, true},
			{store.Request{Op: store.Load}, true},
		} {
			if got := follower.Optional().Batcher.Batches(&test.Request); got != test.want {
				t.Errorf("Batches(%v in database %d) = %v, want %v", test.Op, test.DB, got, test.want)
			}
		}
	})
}

func TestJoinOutlastsTheLease(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.New(t)
		listen := func(cfg *raftstore.Config) { cfg.Peer = testcluster.FreeAddress(t) }
		joiner, other := c.Add("joiner", listen), c.Add("other", listen)
		c.Start()
		key := []byte("key")
		_, err := other.Put(rafttest.Ctx(t), key, wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
		testutil.OK(t, joiner.ChangeLimit(rafttest.Ctx(t), 0, turnOnProxyCache))
		began := time.Now()
		go joiner.Join(t.Context(), []string{other.Config.Peer}, true)
		testutil.Eventually(t, "the node has the other cluster's record", func() bool {
			_, err := joiner.Load(rafttest.Ctx(t), key, true)
			return err == nil
		})
		if took := time.Since(began); took < lease.Duration {
			t.Errorf("the node returns the other cluster's record after %v, during its own leases", took)
		}
		other.Voters("joiner", "other")
	})
}
