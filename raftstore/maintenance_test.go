package raftstore

import (
	"errors"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMaintenanceTaskIsReported checks that Compact, Join and Leave are refused while another maintenance task is
// running, and that both the error and Status name the running task.
func TestMaintenanceTaskIsReported(t *testing.T) { testutil.Bubble(t, testMaintenanceTaskIsReported) }

func testMaintenanceTaskIsReported(t *testing.T) {
	s, err := Open(Config{Dir: t.TempDir(), Name: "n1"})
	testutil.OK(t, err)
	defer s.Close()
	for _, what := range []string{taskCompact, taskJoin, taskLeave, ""} {
		testutil.OK(t, s.beginMaintenance(what))
		if got := s.Status().Doing; got != what {
			t.Errorf("Status().Doing is %q, want %q", got, what)
		}
		for name, err := range map[string]error{
			"join":  s.Join(t.Context(), []string{"127.0.0.1:1"}, false),
			"leave": s.Leave(t.Context(), nil),
		} {
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), busyMessage(what)) {
				t.Errorf("%s during task %q: %v", name, what, err)
			}
		}
		if _, err := s.Compact(t.Context()); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), what) {
			t.Errorf("compact during task %q: %v", what, err)
		}
		s.endMaintenance()
	}
	if _, err := s.Compact(t.Context()); err != nil || s.Status().Doing != "" {
		t.Errorf("Compact after the tasks: %v; Status().Doing is %q", err, s.Status().Doing)
	}
}
