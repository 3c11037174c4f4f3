package raftstore

import (
	"bytes"
	"io"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// TestOwnSnapshotIsOvertaken checks that a follower's local snapshot does not replace a newer snapshot that arrives
// from the leader at the same time. The follower's log lacks the entries between the two snapshots.
func TestOwnSnapshotIsOvertaken(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		// received is the log index of the leader's snapshot. It must precede the next membership change, or Raft would
		// abandon the follower's local snapshot.
		const received = aheadOwn + 1
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.wantState(aheadOwn)

		b := statedump.File(t, h.state(t, aheadContent))
		r, w := io.Pipe()
		sent := make(chan error, 1)
		go func() { sent <- f.send(received, len(b), r) }()
		// Send only half of the snapshot, which keeps Raft busy receiving it.
		if _, err := w.Write(b[:len(b)/2]); err != nil {
			t.Fatal(err)
		}
		own := make(chan error, 1)
		// Start a local snapshot on the follower. It captures the current applied index, and then blocks until Raft has
		// finished receiving the leader's snapshot.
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
