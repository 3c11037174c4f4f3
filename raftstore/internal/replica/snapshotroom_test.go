package replica

import (
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

func TestSnapshotWarningLastsWhileTheNodeIsStuck(t *testing.T) {
	dir := t.TempDir()
	m, err := state.Open(filepath.Join(dir, datadir.StateFile), state.Options{})
	testutil.OK(t, err)
	defer m.Close()
	r := &Replica{State: m, settings: Settings{Dir: dir}}
	for name, progress := range map[string]func() error{
		"a smaller snapshot": func() error { return r.checkSnapshotSize(1) },
		"a Raft log entry": func() error {
			empty := entry.Begin(nil)
			entry.PutHeader(empty, entry.Header{Stamp: 1})
			_, err := m.Apply(1, 1, empty)
			return err
		},
	} {
		err := r.checkSnapshotSize(1 << 60)
		if err == nil || r.snapshotWarning() != err.Error() {
			t.Errorf("a huge snapshot: got the error %v and the warning %q", err, r.snapshotWarning())
		}
		testutil.OK(t, progress())
		if warning := r.snapshotWarning(); warning != "" {
			t.Errorf("after %s: got %q", name, warning)
		}
	}
}
