package snapstore

import (
	"os"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFailedOpenAbandonsNothing checks a former leader's replication that opens a snapshot just after the installer has
// renamed its file. Returning to the previous snapshot then would leave a state file that the node refuses at startup.
func TestFailedOpenAbandonsNothing(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	receive(t, s, 7, "state")
	testutil.OK(t, os.Remove(s.path(receivedFile)))
	list, err := s.List()
	testutil.OK(t, err)
	_, r, err := s.Open(list[0].ID)
	testutil.OK(t, err)
	if _, err := r.Read(make([]byte, 1)); err == nil || r.(*Received).Err == nil {
		t.Error("a missing file was read")
	}
	testutil.OK(t, s.Installed(9))
	if s = open(t, dir); s.Newest() != 7 || s.Ahead() != 9 {
		t.Errorf("the snapshot has index %d and content up to %d, want 7 and 9", s.Newest(), s.Ahead())
	}
}

// TestAbandonSurvivesARestart checks that the previous snapshot, or none, counts again after a restart too. Otherwise
// the node would take its state file for the abandoned snapshot, and skip log entries that it has never applied.
func TestAbandonSurvivesARestart(t *testing.T) {
	for _, previous := range []uint64{0, 5} {
		dir := t.TempDir()
		s := open(t, dir)
		if previous != 0 {
			local := create(t, s, previous)
			local.MarkLocal()
			testutil.OK(t, local.Close())
		}
		receive(t, s, 7, "state")
		list, err := s.List()
		testutil.OK(t, err)
		_, r, err := s.Open(list[0].ID)
		testutil.OK(t, err)
		testutil.OK(t, r.Close())
		testutil.OK(t, r.(*Received).Abandon())

		check := func(when string, s *Store) {
			_, _, isUnfinished := s.Unfinished()
			if s.Newest() != previous || isUnfinished || s.IsReceiving() {
				t.Errorf("%s: the snapshot has index %d, want %d; unfinished: %t, receiving: %t", when, s.Newest(),
					previous, isUnfinished, s.IsReceiving())
			}
		}
		check("at once", s)
		check("after a restart", open(t, dir))
	}
}
