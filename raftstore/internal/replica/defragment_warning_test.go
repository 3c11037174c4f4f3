package replica

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestWarningEndsBeforeTheNextAttempt checks a node that is waiting after a failed compaction, and whose state file no
// longer needs one. The operator may have compacted the file, or enlarged the disk.
func TestWarningEndsBeforeTheNextAttempt(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		id := datadir.NewIdentity("n1")
		r, err := Open(t.Context(), testSettings(t), id, nil, PeerCalls{}, func(err error) { t.Error(err) })
		testutil.OK(t, err)
		defer r.Close()
		r.defragmenter.busy.Store(true)
		r.defragmenter.trouble.Store(&state.ErrBehind)

		diskWatch{r}.checkFragmentation(diskRoom{reserve: defaultReserve, headroom: 100 << 20})
		if warning := r.fragmentationWarning(); warning != "" {
			t.Errorf("the node still warns: %s", warning)
		}
	})
}
