package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// mountNodeDisks mounts a 288 MiB disk for each named server. Call it before the servers are created. It returns nil
// unless the test runs as root.
//
// A node keeps a quarter of its disk in reserve. The size makes that reserve larger than 64 MiB, which a node with
// -raft-log wal needs in order to free space on a full disk.
func mountNodeDisks(t *testing.T, cfg daemons.Config, servers ...string) (disks []nodeDisk) {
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

// placeOnDisk links the data directory of the named server to a directory on disk. Call it before the server is
// started.
func placeOnDisk(t *testing.T, cfg daemons.Config, disk, server string) {
	t.Helper()
	data := filepath.Join(disk, "data")
	testutil.OK(t, os.Mkdir(data, 0o700))
	testutil.OK(t, os.Symlink(data, filepath.Join(cfg.Dir, server)))
}
