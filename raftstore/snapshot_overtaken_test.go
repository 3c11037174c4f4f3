package raftstore

import (
	"bytes"
	"io"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// TestOwnSnapshotIsOvertaken checks that a follower's own snapshot, started while it receives a newer snapshot from the
// leader, does not replace the newer one. The follower's log lacks the entries between the two snapshots.
func TestOwnSnapshotIsOvertaken(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		// Received is the index of the leader's snapshot. No membership change lies between aheadOwn and this index,
		// because Raft would then abandon the follower's own snapshot.
		const received = aheadOwn + 1
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.wantState(aheadOwn)

		b := readStateFile(t, h.state(t, aheadContent))
		r, w := io.Pipe()
		sent := make(chan error, 1)
		go func() { sent <- f.send(received, len(b), r) }()
		if _, err := w.Write(b[:len(b)/2]); err != nil { // Raft is now busy receiving the snapshot
			t.Fatal(err)
		}
		own := make(chan error, 1)
		// The follower's own snapshot uses the currently applied index, and then waits for Raft to supply the
		// configuration.
		go func() { own <- f.Raft.Snapshot(10240) }()
		if _, err := io.Copy(w, bytes.NewReader(b[len(b)/2:])); err != nil {
			t.Fatal(err)
		}
		w.Close()
		testutil.OK(t, <-sent)
		if err := <-own; err != nil {
			t.Logf("own snapshot: %v", err)
		}
		f.wantMembers(received)
		f.append(received+1, aheadContent+1)
		f.wantState(aheadContent + 1)
		f.restart()
		f.append(aheadContent+2, h.last())
		f.wantState(h.last())
		f.wantMembers(h.last())
	})
}
