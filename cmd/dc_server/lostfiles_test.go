package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// TestBackupAfterLosingTheDirectory checks that the data can be saved although admin.sock has vanished with the files.
func TestBackupAfterLosingTheDirectory(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	s := startSingle(t, ctx, "n1")
	testutil.OK(t, connect(t, s).Add(ctx, []byte("id"), []byte("data"), time.Hour))
	for range 2 { // The new socket can vanish too.
		// Move the directory first, so that the node cannot put a socket into it during the removal.
		testutil.OK(t, os.Rename(s.Dir, s.Dir+".old"))
		testutil.OK(t, os.RemoveAll(s.Dir+".old"))
		testutil.Eventually(t, "the status and the log report the loss", func() bool {
			st, _ := s.Status(ctx)
			return diskfault.IsFilesLost(st.Damage) && strings.Contains(s.Log(), diskfault.FilesLost)
		})
	}
	socket, err := os.Stat(filepath.Join(s.Dir, "admin.sock"))
	testutil.OK(t, err)
	if socket.Mode()&0o077 != 0 {
		t.Errorf("the new socket has the mode %v", socket.Mode())
	}
	a := s.Admin()
	defer a.Close()
	saved, err := a.Backup(ctx)
	testutil.OK(t, err)
	defer saved.Close()
	if info, err := offline.ReadBackup(saved, nil); err != nil || info.Sessions != 1 {
		t.Errorf("got %+v, %v, want one session", info, err)
	}
	testutil.OK(t, s.Stop())
}
