package replica_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestPiecesNeedMemoryTogether checks that the leader measures a staged transaction as a whole. Each of its pieces fits
// in memory, and the commit that applies them names none of their keys.
func TestPiecesNeedMemoryTogether(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, smallMemory)
		c.Newest()
		s := c.Leader().Store
		var final []wire.Part
		for piece := range 4 {
			parts := []wire.Part{stagedcommit.Stage(0, time.Minute)}
			for i := range keysThatFit / 3 {
				parts = append(parts, wire.Part{Do: wire.DoStore, Key: fmt.Append(nil, piece, ".", i)})
			}
			version, err := s.Commit(rafttest.Ctx(t), parts)
			testutil.OK(t, err)
			final = append(final, stagedcommit.Apply(&parts[0], version))
		}
		if _, err := s.Commit(rafttest.Ctx(t), final); err != store.ErrFull {
			t.Fatalf("got %v and %d keys, want %v", err, s.Len(), store.ErrFull)
		}
		_, err := s.Commit(rafttest.Ctx(t), final[:2])
		testutil.OK(t, err)
	})
}
