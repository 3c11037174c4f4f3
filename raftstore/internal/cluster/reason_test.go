package cluster

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// waiting is a member whose node has just come to a phase.
func newMemberInPhase(t *testing.T, phase datadir.Phase) *Member {
	dir, err := datadir.Open(t.TempDir())
	testutil.OK(t, err)
	t.Cleanup(dir.Close)
	testutil.OK(t, dir.Load("n1"))
	testutil.OK(t, dir.Change(func(id *datadir.Identity) { id.Phase = phase }))
	return &Member{Options: &Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)}}
}

// What a member gives as its reason may be a megabyte.
func TestReasonIsBounded(t *testing.T) {
	m := newMemberInPhase(t, datadir.PhaseNew)
	m.setJoinReason("", strings.Repeat("no ", 1<<18))
	if why, _ := m.Reason(); len(why) != maxReason {
		t.Errorf("the reason has %d bytes", len(why))
	}
}

// Who waits for the cluster may note the reason when it has just taken this node in. A member has none.
func TestMemberHasNoJoinReason(t *testing.T) {
	m := newMemberInPhase(t, datadir.PhaseMember)
	m.setJoinReason("", "waiting for the cluster's nodes to be up")
	if why, _ := m.Reason(); why != "" {
		t.Errorf("a member says: %s", why)
	}
}
