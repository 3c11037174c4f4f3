package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestLargeCommandsGetWhatIsLeft(t *testing.T) { checkCommandMemory(t, 49, 49, 11) }

func TestFullNodeKeepsTheSmallestBudget(t *testing.T) { checkCommandMemory(t, 0, 40, 8) }

// checkCommandMemory starts a node with leftMiB of spare memory, and stages pieces of 1 MB until it refuses one. Each
// piece counts three times.
func checkCommandMemory(t *testing.T, leftMiB, wantMiB, wantPieces int) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1, func(cfg *raftstore.Config) {
			usable := int64(keymemory.Caches + leftMiB<<20 + 1<<19)
			testhook.Tune(cfg).Hooks.HardMemoryLimit = usable / 9 * 10
		}).Leader().Store
		keys := extension.As[budget.Neighbor](s)
		if got := keys.CommandMemory(); got != wantMiB<<20 {
			t.Errorf("got %d bytes for commands, want %d MiB", got, wantMiB)
		}
		page := wire.Part{Do: wire.DoStore, Record: wire.Record{Value: make([]byte, 1_000_000)}}
		pieces := 0
		for ; pieces <= wantPieces; pieces++ {
			page.Key = fmt.Append(nil, pieces)
			_, err := s.Commit(rafttest.Ctx(t), []wire.Part{stagedcommit.Stage(0, time.Minute), page})
			if errors.Is(err, store.ErrFull) {
				break
			}
			testutil.OK(t, err)
		}
		if pieces != wantPieces || keys.CommandMemory() != budget.MinSize {
			t.Errorf("got %d pieces and %d bytes for commands, want %d pieces and the smallest budget", pieces,
				keys.CommandMemory(), wantPieces)
		}
		_, err := s.Commit(rafttest.Ctx(t), []wire.Part{page})
		testutil.OK(t, err)
	})
}
