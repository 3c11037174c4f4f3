package replica

import (
	"context"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestCompactionEndsTheWarning checks a node that is waiting after a failed attempt to compact its state file. Its
// warning must end as soon as the operator's compaction has succeeded.
func TestCompactionEndsTheWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		id := datadir.NewIdentity("n1")
		r, err := Open(t.Context(), testSettings(t), id, nil, PeerCalls{}, func(err error) { t.Error(err) })
		testutil.OK(t, err)
		defer r.Close()
		r.defragmenter.busy.Store(true)
		r.defragmenter.trouble.Store(&state.ErrBehind)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, _, err := r.CompactState(canceled); err == nil || r.fragmentationWarning() == "" {
			t.Errorf("a canceled compaction has returned %v; the warning is %q", err, r.fragmentationWarning())
		}
		_, _, err = r.CompactState(t.Context())
		testutil.OK(t, err)
		if warning := r.fragmentationWarning(); warning != "" {
			t.Errorf("the node still warns: %s", warning)
		}
	})
}
