package raftstore

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// TestDamagedSnapshotDoesNotKeepFromStarting checks that a follower rejects a corrupt or truncated snapshot, leaves no
// files that would prevent a restart, and accepts the next intact snapshot.
func TestDamagedSnapshotDoesNotKeepFromStarting(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.wantState(aheadOwn)
		content := statedump.File(t, h.state(t, aheadContent))
		changed := bytes.Clone(content)
		changed[bytes.Index(changed, []byte("data of last"))] ^= 4
		for name, bad := range map[string][]byte{"a bit changed": changed, "half of it": content[:len(content)/2]} {
			if f.send(aheadIndex, len(bad), bytes.NewReader(bad)) == nil {
				t.Errorf("%s: the snapshot was installed", name)
			}
			crashedDir{f, nil}.wantNoLeftovers("a damaged snapshot", name)
			f.restart()
			f.append(aheadOwn+1, aheadOwn)
			f.wantState(aheadOwn)
		}
		f.install(aheadIndex, content)
		f.wantState(aheadContent)
	})
}
