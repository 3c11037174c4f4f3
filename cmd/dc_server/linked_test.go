package main

import (
	"debug/buildinfo"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLinksRaftAndBoltModules checks that dc_server links hashicorp/raft, bbolt and raft-boltdb. It inspects the built
// program, because the test binary also links modules that only tests import.
func TestLinksRaftAndBoltModules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		bin, err := testutil.Programs(t.TempDir(), "dc_server")
		testutil.OK(t, err)
		info, err := buildinfo.ReadFile(filepath.Join(bin, "dc_server"))
		testutil.OK(t, err)
		for _, path := range []string{
			"github.com/hashicorp/raft",
			"github.com/hashicorp/raft-boltdb/v2",
			"go.etcd.io/bbolt",
		} {
			if !slices.ContainsFunc(info.Deps, func(m *debug.Module) bool {
				return m.Path == path && m.Replace == nil
			}) {
				t.Errorf("dc_server does not link %s", path)
			}
		}
	})
}
