package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// mountNodeDisks gives each of the servers that will be made a small disk of its own, where that can be had. A quarter of
// the disk is the reserve, and draining a full disk needs a reserve of 64 MiB with -raft-log wal.
func mountNodeDisks(t *testing.T, cfg procs.Config, servers ...string) (disks []nodeDisk) {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, name := range servers {
		dir, slow := testutil.SlowDisk(t, 288<<20, 600*time.Millisecond)
		placeOnDisk(t, cfg, dir, name)
		disks = append(disks, nodeDisk{dir, slow})
	}
	return disks
}

// onDisk puts the data directory of a server that will be made on a disk.
func placeOnDisk(t *testing.T, cfg procs.Config, disk, server string) {
	t.Helper()
	data := filepath.Join(disk, "data")
	testutil.OK(t, os.Mkdir(data, 0o700))
	testutil.OK(t, os.Symlink(data, filepath.Join(cfg.Dir, server)))
}
