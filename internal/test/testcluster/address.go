package testcluster

import (
	"context"
	"log/slog"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// ChangesAddresses declares that the test changes a member's address, and skips the test under the race detector.
// hashicorp/raft has a harmless data race on address changes; see package raftnode. The detector sees that race only
// now and then, so under the detector a [Node] fails its test on every address change.
func ChangesAddresses(t testing.TB) {
	t.Helper()
	if testutil.Raced() {
		t.Skip("hashicorp/raft has a data race when a member's address changes")
	}
}

// forbidAddressChanges returns a logger that writes to log, which may be nil, and that fails the test when Raft reports
// an address change.
func forbidAddressChanges(t testing.TB, log *slog.Logger) *slog.Logger {
	if log == nil {
		return slog.New(addressWatcher{t})
	}
	return slog.New(slog.NewMultiHandler(log.Handler(), addressWatcher{t}))
}

// An addressWatcher is a slog.Handler that looks for the message that Raft logs when it changes a member's address.
type addressWatcher struct{ t testing.TB }

func (w addressWatcher) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelInfo
}
func (w addressWatcher) WithAttrs([]slog.Attr) slog.Handler { return w }
func (w addressWatcher) WithGroup(string) slog.Handler      { return w }

func (w addressWatcher) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "updating peer" {
		w.t.Error("a member's address has changed under the race detector: call testcluster.ChangesAddresses first")
	}
	return nil
}
