package main

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A salvagingNode is a fake node that sends the backup of a store, and claims to have left out three items.
type salvagingNode struct {
	fakeNode
	source *raftstore.Store
}

func (n *salvagingNode) Salvage(ctx context.Context, w io.Writer) (uint64, error) {
	return 3, n.source.Backup(ctx, w)
}

func TestSalvageReportsLoss(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		source, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1", DiskReserve: 1 << 20})
		testutil.OK(t, err)
		defer source.Close()
		serve(t, &salvagingNode{source: source})
		path := filepath.Join(t.TempDir(), "backup")
		var stderr bytes.Buffer
		testutil.OK(t, run(t.Context(), []string{"backup", "-salvage", path}, io.Discard, &stderr))
		if !strings.Contains(stderr.String(), "left out: 3.") {
			t.Errorf("got %q", &stderr)
		}
		testutil.OK(t, run(t.Context(), []string{"backup", "-verify", path}, io.Discard, io.Discard))
		if run(t.Context(), []string{"backup", "-verify", "-salvage", path}, io.Discard, io.Discard) == nil {
			t.Error("-verify was accepted together with -salvage")
		}
	})
}
