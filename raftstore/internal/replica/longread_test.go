package replica_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// storeExpiring stores count records through n, of which one expires every millisecond, and returns their names.
func storeExpiring(t *testing.T, n *testcluster.Node, count int) (names []store.Name) {
	var parts []wire.Part
	for i := range count {
		key := strconv.Itoa(i)
		names = append(names, store.Name{Key: key})
		parts = append(parts, wire.Part{Do: wire.DoStore, Key: []byte(key),
			Record: wire.Record{Timeout: time.Duration(i+1) * time.Millisecond}})
	}
	_, err := n.Commit(rafttest.Ctx(t), parts)
	testutil.OK(t, err)
	return names
}

// TestReadFinishesWhileRecordsExpire reads records that expire faster than the leader can delete them.
func TestReadFinishesWhileRecordsExpire(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, others := rafttest.StartIdleCluster(t)
		rafttest.OnDiskWrite(leader.Store, func() error {
			time.Sleep(3 * time.Millisecond)
			return nil
		})
		names := storeExpiring(t, leader, wire.MaxParts)
		for _, n := range append(others, leader) {
			synctest.Sleep(20 * time.Millisecond)
			records, err := n.Read(rafttest.Ctx(t), names, store.Values)
			testutil.OK(t, err)
			expired := slices.IndexFunc(records, func(r wire.Record) bool { return r.Version != 0 })
			if expired < 20 || expired > 150 {
				t.Errorf("%s: the first live record is number %d", n.Config.Name, expired)
			}
		}
	})
}

// TestWaitForDeletionEndsWithTheRequest reads an expired record while the leader's disk is stalled.
func TestWaitForDeletionEndsWithTheRequest(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, _ := rafttest.StartIdleCluster(t)
		names := storeExpiring(t, leader, 2)
		const stall = 500 * time.Millisecond
		disk := rafttest.OnDiskWrite(leader.Store, func() error {
			time.Sleep(stall)
			return nil
		})
		<-disk.Reached()
		ctx, cancel := context.WithTimeout(t.Context(), stall/2)
		defer cancel()
		if _, err := leader.Read(ctx, names[:1], 0); err != wire.Disconnected {
			t.Errorf("got the error %v, want %v", err, wire.Disconnected)
		}
	})
}
