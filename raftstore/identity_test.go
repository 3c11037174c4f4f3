package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestUnknownIdentityIsRefused checks that Open refuses a data directory whose node.json is unreadable, such as one
// from before the first release, and leaves the file unchanged.
func TestUnknownIdentityIsRefused(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, datadir.IdentityFile)
	old := []byte(`{"format": 1, "name": "n1", "instance": "00112233445566778899aabbccddeeff", "phase": "member"}`)
	testutil.OK(t, os.WriteFile(path, old, 0o600))
	_, err := Open(Config{Dir: dir, Name: "n1"})
	if !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "not readable as a node's identity") {
		t.Errorf("Open returned %v", err)
	}
	if now, err := os.ReadFile(path); err != nil || string(now) != string(old) {
		t.Errorf("node.json is now %q, %v", now, err)
	}
}

// TestServerIDIsStable checks that a member keeps its server ID across restarts, and that malformed server IDs are not
// valid.
func TestServerIDIsStable(t *testing.T) { testutil.Bubble(t, testServerIDIsStable) }

func testServerIDIsStable(t *testing.T) {
	dir := t.TempDir()
	ids := map[string]int{}
	for range 3 {
		s, err := Open(Config{Dir: dir, Name: "n1"})
		testutil.OK(t, err)
		ids[s.Status().ID]++
		s.Close()
	}
	if len(ids) != 1 {
		t.Errorf("a member had the IDs %v", ids)
	}
	for id := range ids {
		if !serverid.ID(id).Valid() || serverid.ID(id).Name() != "n1" {
			t.Errorf("%q is not a valid server ID", id)
		}
	}
	for _, bad := range []string{"", "n1", "n1/", "n1/xyz", "n1/0011223", "n1/001122334", "/00112233", "n 1/00112233",
		"n1/00112233/00112233"} {
		if serverid.ID(bad).Valid() {
			t.Errorf("%q was accepted as a server ID", bad)
		}
	}
}
