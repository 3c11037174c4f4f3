package sealer_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestOldReadOnlyKeyFileIsReported replaces a key file that root owns, like a Kubernetes Secret. The warning must
// outlast the items that need the lost ring, and a restart.
//
// The test changes the user of the whole process, so it must not be parallel.
func TestOldReadOnlyKeyFileIsReported(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("changing the user requires root")
	}
	const podUser = 65532
	dir, err := os.MkdirTemp("/tmp", "secret") // Other users may be unable to reach TMPDIR.
	testutil.OK(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Setenv("TMPDIR", dir)
	current, old := filepath.Join(dir, "seal.key"), filepath.Join(dir, "old.key")
	bubbleStart := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, path := range []string{current, old} {
		_, err := seal.Create(path, time.Hour, bubbleStart)
		testutil.OK(t, errors.Join(err, os.Chmod(path, 0o440)))
	}
	testutil.OK(t, errors.Join(os.Chown(dir, podUser, -1), syscall.Seteuid(podUser)))
	defer func() { testutil.OK(t, syscall.Seteuid(0)) }()

	testutil.SerialBubble(t, func(t *testing.T) {
		n := testcluster.Start(t, 1, func(cfg *raftstore.Config) { cfg.Seal = current }).Leader()
		testutil.OK(t, n.Add(rafttest.Ctx(t), []byte("login"), []byte("data"), time.Hour))
		testutil.OK(t, os.Rename(old, current))
		testutil.Eventually(t, "the node notices the file", func() bool { return n.Status().SealUnsaved })
		testutil.OK(t, n.Remove(rafttest.Ctx(t), []byte("login")))
		testutil.Eventually(t, "no item needs the lost ring", func() bool { return !n.Status().SealUnsaved })
		n.Restart()
		if trouble := n.Status().SealTrouble; !strings.Contains(trouble, "the key file was replaced") {
			t.Errorf("the status says %q", trouble)
		}
	})
}
