package replica_test

import (
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

func TestLargeReserveLeavesMostOfTheDiskFree(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const size, left = 64 << 20, 18 << 20
		disk := testutil.SmallDisk(t, size)
		testutil.FillDisk(t, disk, left)
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
			cfg.Dir, cfg.DiskReserve = filepath.Join(disk, cfg.Name), 50<<20
		})
		defer c.Stop()
		for _, n := range c.Running() {
			testutil.Eventually(t, "the node has checked its disk", func() bool { return n.Status().DiskTrouble != "" })
		}
		free, _, err := fsutil.Space(disk)
		testutil.OK(t, err)
		if free < left/2 {
			t.Errorf("only %d of %d bytes are still free", free, left)
		}
	})
}
