package cluster

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// newMemberInPhase returns a Member whose data directory is in the given phase.
func newMemberInPhase(t *testing.T, phase datadir.Phase) *Member {
	dir, err := datadir.Open(t.TempDir())
	testutil.OK(t, err)
	t.Cleanup(dir.Close)
	testutil.OK(t, dir.Load("n1"))
	testutil.OK(t, dir.Change(func(id *datadir.Identity) { id.Phase = phase }))
	return &Member{Options: &Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)}}
}

// TestReasonIsBounded checks that the reason for not having joined is truncated, since a peer can supply up to a
// megabyte of text.
func TestReasonIsBounded(t *testing.T) {
	m := newMemberInPhase(t, datadir.PhaseNew)
	m.setJoinReason("", strings.Repeat("no ", 1<<18))
	if why, _ := m.Reason(); len(why) != maxReason {
		t.Errorf("got a reason of %d bytes, want %d", len(why), maxReason)
	}
}

// TestMemberHasNoJoinReason checks that a member never reports a reason why it has not joined, even if the reason is
// set just after the node became a member.
func TestMemberHasNoJoinReason(t *testing.T) {
	m := newMemberInPhase(t, datadir.PhaseMember)
	m.setJoinReason("", "waiting for the cluster's nodes to be up")
	if why, _ := m.Reason(); why != "" {
		t.Errorf("got reason %q for a member, want none", why)
	}
}
