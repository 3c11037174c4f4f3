package compat

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// limitsLevel is the first cluster level that has limits per database.
const limitsLevel = 13

// limit gives two databases of s limits, keeps one of them, and notes that in *held.
func (r recorder) limit(held *contents, s *daemons.Server) {
	r.t.Helper()
	held.Limits = map[uint8]raftstore.Limit{1: {MaxKeys: 1000, MaxBytes: 1 << 20}, 15: {MaxKeys: 500, Keep: true}}
	for db, l := range held.Limits {
		args := fmt.Sprintf("limit %d -max-keys %d -max-bytes %d -keep=%t", db, l.MaxKeys, l.MaxBytes, l.Keep)
		r.admin(s.Dir, strings.Fields("-connect UNIX:admin.sock "+args)...)
	}
}

// checkLimits returns an error unless s has the recorded limits.
func (c *contents) checkLimits(ctx context.Context, s *raftstore.Store) error {
	list, err := s.Databases(ctx)
	got := make(map[uint8]raftstore.Limit)
	for _, d := range list {
		if d.Limit != (raftstore.Limit{}) {
			got[d.DB] = d.Limit
		}
	}
	if err == nil && !maps.Equal(got, c.Limits) {
		err = fmt.Errorf("the limits are %v, want %v", got, c.Limits)
	}
	return err
}

// upgradeFull upgrades a sealed cluster that is at its limit. Nodes of both versions must evict alike, the upgrade
// itself must evict nothing, and afterwards a lock must be safe beside the cache.
func upgradeFull(t *testing.T, before, after string) {
	const limit = 100
	ctx, dir := t.Context(), t.TempDir()
	f := &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: ctx}
	var err error
	f.servers, err = daemons.NewCluster(f.config(dir), 3)
	testutil.OK(t, err)
	for _, s := range f.servers {
		s.Flags(append(f.sealFlags(dir, "key-"+s.Name, "sealed"), "-sessions", fmt.Sprint(limit), "-cluster",
			f.servers.Members(), "-timeout", requestTimeout.String())...)
	}
	f.start(f.servers...)
	f.waitForNewestLevel()
	verify := func() {
		t.Helper()
		testutil.Eventually(t, "the cluster is exactly at its limit", func() bool {
			st, err := f.leader().Status(ctx)
			return err == nil && st.Records == limit
		})
		f.admin(f.leader().Dir, "-connect", "UNIX:admin.sock", "verify")
	}
	fill := func(prefix string) {
		t.Helper()
		c := f.connect(f.leader())
		for i := range 2 * limit {
			_, err := c.Put(ctx, fmt.Append(nil, prefix, i), wire.Record{Value: []byte("page")}, wire.Condition{})
			testutil.OK(t, err)
		}
		verify()
	}
	for _, s := range f.servers {
		fill(s.Name)
		f.restartWith(after, s)
	}
	f.waitForNewestLevel()
	verify()
	c := f.connect(f.leader())
	_, err = c.Put(ctx, []byte("lock"), wire.Record{Timeout: testutil.Timeout * 10}, wire.Condition{})
	testutil.OK(t, err)
	fill("new")
	_, err = c.Load(ctx, []byte("lock"), true)
	testutil.OK(t, err)
}
