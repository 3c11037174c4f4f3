package replica_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

var heldKey = []byte("held")

// holdKey caches database 0, and returns a poll of a holder that has a new lease and a grant of heldKey. The holder
// never acknowledges a recall.
func holdKey(t *testing.T, leader *testcluster.Node) lease.Poll {
	t.Helper()
	testutil.OK(t, leader.ChangeLimit(rafttest.Ctx(t), 0, func(l *raftstore.Limit) { l.ProxyCache = true }))
	synctest.Sleep(time.Second)
	node := leader.Optional().Leases
	r, err := node.Renew(rafttest.Ctx(t), "", lease.Poll{Renew: true})
	testutil.OK(t, err)
	if !node.Grant(r.Holder, []lease.ID{lease.IDOf(0, heldKey)}).Granted[0] {
		t.Fatal("the key is not granted")
	}
	return lease.Poll{Holder: r.Holder, Renew: true}
}

// TestWhichWritesWait checks which kinds of write wait for a holder. Times are those of the bubble's clock.
func TestWhichWritesWait(t *testing.T) {
	type write func(context.Context, *testcluster.Node) error
	commit := func(parts ...wire.Part) write {
		return func(ctx context.Context, n *testcluster.Node) error {
			_, err := n.Commit(ctx, parts)
			return err
		}
	}
	limit := func(db uint8) write {
		return func(ctx context.Context, n *testcluster.Node) error {
			return n.ChangeLimit(ctx, db, func(l *raftstore.Limit) { *l = raftstore.Limit{Keep: true} })
		}
	}
	put := func(ctx context.Context, n *testcluster.Node) error {
		_, err := n.Put(ctx, heldKey, wire.Record{}, wire.Condition{})
		return err
	}
	addSession := func(ctx context.Context, n *testcluster.Node) error {
		return n.Add(ctx, heldKey, heldKey, time.Minute)
	}
	clearRecords := func(ctx context.Context, n *testcluster.Node) error { return n.Clear(ctx) }
	staged := func(key []byte) write {
		return func(ctx context.Context, n *testcluster.Node) error {
			stage := stagedcommit.Stage(0, time.Minute)
			version, err := n.Commit(ctx, []wire.Part{stage, {Do: wire.DoStore, Key: key}})
			if err == nil {
				_, err = n.Commit(ctx, []wire.Part{stagedcommit.Apply(&stage, version)})
			}
			return err
		}
	}
	otherKey := wire.Part{Do: wire.DoStore, Key: []byte("other")}
	for name, test := range map[string]struct {
		write write
		waits bool
	}{
		"put":                       {put, true},
		"commit":                    {commit(otherKey, wire.Part{Do: wire.DoErase, Key: heldKey}), true},
		"clear":                     {clearRecords, true},
		"flush":                     {commit(wire.Part{Do: wire.DoEmpty}), true},
		"limit":                     {limit(0), true},
		"staged commit":             {staged(heldKey), true},
		"staged commit of another":  {staged(otherKey.Key), false},
		"check":                     {commit(otherKey, wire.Part{Do: wire.DoCheck, Key: heldKey}), false},
		"another database":          {commit(wire.Part{Do: wire.DoStore, DB: 1, Key: heldKey}), false},
		"flush of another database": {commit(wire.Part{Do: wire.DoEmpty, DB: 1}), false},
		"limit of another database": {limit(1), false},
		"session":                   {addSession, false},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c := testcluster.Start(t, 2)
			holdKey(t, c.Leader())
			began := time.Now()
			testutil.OK(t, test.write(rafttest.Ctx(t), c.Followers()[0]))
			if took := time.Since(began); took >= lease.Duration != test.waits {
				t.Errorf("the write has taken %v; want it to wait for the lease: %v", took, test.waits)
			}
		})
	}
}

// TestWriteOutlastsTheLease checks that no change of the leadership lets a write pass a holder that misses its recall.
func TestWriteOutlastsTheLease(t *testing.T) {
	type fault func(*testing.T, *testcluster.Cluster)
	transfer := func(t *testing.T, c *testcluster.Cluster) { rafttest.MakeLeader(t, c.Followers()[0]) }
	restart := func(_ *testing.T, c *testcluster.Cluster) {
		c.Stop()
		c.Start()
	}
	for name, test := range map[string]struct {
		nodes int
		fault fault
	}{
		"transfer":              {3, transfer},
		"restart of one voter":  {1, restart},
		"the leader is stopped": {3, func(_ *testing.T, c *testcluster.Cluster) { c.Leader().Stop() }},
		"away and back": {3, func(t *testing.T, c *testcluster.Cluster) {
			first := c.Leader()
			transfer(t, c)
			rafttest.MakeLeader(t, first)
		}},
		"switching off at a new leader": {3, func(t *testing.T, c *testcluster.Cluster) {
			transfer(t, c)
			turnOff := func(l *raftstore.Limit) { l.ProxyCache = false }
			testutil.OK(t, c.Leader().ChangeLimit(rafttest.Ctx(t), 0, turnOff))
			transfer(t, c)
		}},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c := testcluster.Start(t, test.nodes)
			holdKey(t, c.Leader())
			began := time.Now()
			test.fault(t, c)
			_, err := c.Leader().Put(rafttest.Ctx(t), heldKey, wire.Record{}, wire.Condition{})
			if took := time.Since(began); err != nil || took < lease.Duration {
				t.Errorf("the write has ended after %v with the error %v, want it to wait for the lease", took, err)
			}
		})
	}
}

func TestOnlyALeaderWithAQuorumRenews(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		leader, follower := c.Leader(), c.Followers()[0]
		poll := holdKey(t, leader)
		leader.Isolate()
		ctx, cancel := context.WithTimeout(t.Context(), lease.Duration)
		defer cancel()
		if _, err := follower.Optional().Leases.Renew(ctx, "", lease.Poll{}); err != wire.NotOK {
			t.Errorf("a follower has responded %v, want NotOK", err)
		}
		if _, err := leader.Optional().Leases.Renew(ctx, "", poll); err != wire.NotOK {
			t.Errorf("an isolated leader has responded %v, want NotOK", err)
		}
	})
}

func TestHeldRecordIsNotEvicted(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := testcluster.Start(t, 1).Leader()
		put := func(key []byte) {
			_, err := n.Put(rafttest.Ctx(t), key, wire.Record{}, wire.Condition{})
			testutil.OK(t, err)
		}
		exists := func() bool { // Unlike a read, a scan does not protect the record from eviction.
			found, _, err := n.Scan(rafttest.Ctx(t), 0, 0, 1000, heldKey)
			testutil.OK(t, err)
			return len(found) > 0
		}
		testutil.OK(t, n.ChangeLimit(rafttest.Ctx(t), 0, func(l *raftstore.Limit) { l.MaxKeys = 1 }))
		put(heldKey)
		holdKey(t, n)
		began := time.Now()
		for i := 0; exists(); i++ {
			asked := time.Now()
			put(fmt.Append(nil, i))
			if took := time.Since(asked); took > lease.MaxWait {
				t.Fatalf("a write has waited for %v, for the eviction of another record", took)
			}
			synctest.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(began); took < lease.Duration {
			t.Errorf("the record was evicted after %v, during the lease", took)
		}
	})
}

// TestClockStepPausesNoWrite checks that a jump of the log time waits for the leases, while writes do not.
func TestClockStepPausesNoWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, clocks := startWithClocks(t)
		leader := c.Leader()
		poll := holdKey(t, leader)
		for _, clock := range clocks {
			clock.Set(time.Hour)
		}
		var unawareUntil time.Time // the end of the latest lease that has not announced the jump
		for i := 0; time.Until(rafttest.LogTime(leader.Store)) < time.Minute; i++ {
			began := time.Now()
			r, err := leader.Optional().Leases.Renew(rafttest.Ctx(t), "", poll)
			testutil.OK(t, err)
			if time.Until(time.UnixMilli(int64(r.Time))) < time.Minute {
				unawareUntil = began.Add(lease.Duration)
			}
			rafttest.Add(t, leader.Store, i)
			if took := time.Since(began); took > lease.MaxWait {
				t.Errorf("a TLS session has waited for %v", took)
			}
			synctest.Sleep(10 * time.Millisecond)
		}
		if time.Now().Before(unawareUntil) {
			t.Error("the log time has jumped during a lease")
		}
	})
}
