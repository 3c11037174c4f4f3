package raftstore_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// TestPurgeOnAFullDisk purges a node whose disk has no room for a copy of its data, or hardly any. The purge must
// either erase the user or ask for space, and must neither stop the node nor lose a write.
func TestPurgeOnAFullDisk(t *testing.T) {
	testutil.Large(t)
	const copyBytes = 2 << 20 // about the size of the live data
	for _, kind := range []raftstore.LogKind{raftstore.LogBolt, raftstore.LogWAL} {
		for _, free := range []int64{0, copyBytes / 2, 5 * copyBytes} {
			t.Run(fmt.Sprint(kind, "/", free), func(t *testing.T) {
				t.Parallel()
				testPurgeOnAFullDisk(t, kind, copyBytes, free)
			})
		}
	}
}

func testPurgeOnAFullDisk(t *testing.T, kind raftstore.LogKind, copyBytes, free int64) {
	const reserve = 16 << 20
	disk := testutil.SmallDisk(t, 160<<20)
	c := startPurgeCluster(t, 1, func(cfg *raftstore.Config) {
		cfg.Dir, cfg.RaftLog, cfg.DiskReserve = filepath.Join(disk, "data"), kind, reserve
	})
	defer c.Stop()
	n := c.Leader()
	const records = 40
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, int(copyBytes/records)) }
	for i := range records {
		_, err := n.Put(rafttest.Ctx(t), fmt.Append(nil, i), wire.Record{Value: value(i)}, wire.Condition{})
		testutil.OK(t, err)
	}
	flushStateFiles(t, c)
	// FillDisk allocates nothing if the node takes some of the free space at the same time.
	files := []string{datadir.StateFile}
	if kind == raftstore.LogBolt {
		files = append(files, raftlog.Bolt.File())
	}
	for _, name := range files {
		testutil.Eventually(t, "the node has preallocated space in "+name, func() bool {
			return boltfile.Preallocated(filepath.Join(n.Config.Dir, name)) >= boltfile.MinPreallocated(reserve/8)
		})
	}
	makeRoom := testutil.FillDisk(t, disk, free)
	deleteUser(t, n)

	if free > copyBytes {
		wantPurged(t, n)
	} else {
		_, err := n.Purge(t.Context())
		wantPurgeError(t, err, syscall.ENOSPC, "make room on the disk")
	}
	testutil.OK(t, n.Erase(rafttest.Ctx(t), []byte("0"), wire.Condition{})) // The node still commits.
	makeRoom()
	wantPurged(t, n)
	n.Restart()
	for i := range records {
		r, err := c.Leader().Load(rafttest.Ctx(t), fmt.Append(nil, i), true)
		if isThere := err == nil && bytes.Equal(r.Value, value(i)); isThere != (i > 0) {
			t.Errorf("record %d has %d bytes: %v", i, len(r.Value), err)
		}
	}
}
