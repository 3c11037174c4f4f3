//go:build linux && amd64

package snapstore

import (
	"testing"

	"github.com/distcache/distcache/internal/test/syscallfault"
)

// A recovery would otherwise take the state file for outdated, and delete the received snapshot.
func TestFailedLookupDoesNotHideAReceivedSnapshot(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	receive(t, s, 9, "received")
	syscallfault.FailEachLookup(t, dir, func() {
		if s.Pending() == "" {
			t.Error("no snapshot is pending")
		}
	})
}
