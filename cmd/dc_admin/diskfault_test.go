package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestCheckDoesNotCallLostFilesDamaged(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := healthyNode()
		node.members[0].Damage = diskfault.FilesLost
		serve(t, node)
		out, status := runCheck(t, "-json")
		if status != 1 || !strings.Contains(out, `"files-lost"`) || strings.Contains(out, "damaged") {
			t.Errorf("status %d, %s", status, out)
		}
	})
}

// An abortingNode is a fake node that fails before the last byte of a backup.
type abortingNode struct {
	fakeNode
	backup bytes.Buffer
}

func (n *abortingNode) Backup(_ context.Context, w io.Writer) error {
	_, err := w.Write(n.backup.Bytes()[:n.backup.Len()-1])
	return errors.Join(err, errors.New("aborted"))
}

func TestAbortedBackupNamesTheCause(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		source, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1", DiskReserve: 1 << 20})
		testutil.OK(t, err)
		defer source.Close()
		node := new(abortingNode)
		node.status = followerStatus
		node.status.DiskTrouble = diskfault.Join([]string{"the disk is nearly full", diskfault.BackupAborted})
		testutil.OK(t, source.Backup(t.Context(), &node.backup))
		serve(t, node)
		err = run(t.Context(), []string{"backup", "-"}, io.Discard, io.Discard)
		if err == nil || !strings.HasSuffix(err.Error(), "it has "+diskfault.BackupAborted) {
			t.Errorf("got %v", err)
		}
	})
}
