package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCheckRefusesToCutOffTheClientsOfOldData checks that -check makes the operator decide about a plain address that
// other machines can reach, as long as the data are from a release that served all data there.
func TestCheckRefusesToCutOffTheClientsOfOldData(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dataOf := func(release string) string {
			return filepath.Join(recorded.Release(t, release, "one-bolt-plain"), "one")
		}
		settings := filepath.Join(t.TempDir(), "settings")
		testutil.OK(t, os.WriteFile(settings, []byte("insecure-clients false\n"), 0o600))
		check := func(dir, flags string) error {
			return startError(t, append(strings.Fields(flags), "-check", "-node", "one", "-data", dir)...)
		}
		const open = "-listen IP:0.0.0.0:1" // -check opens no port.

		old := dataOf("0.17.0")
		err := check(old, open)
		wantFailure(t, err, 2, "after the upgrade, other machines get only TLS sessions there")
		wantHint(t, err, "-insecure-clients=false")
		wantFailure(t, check(old, "-listen IP:127.0.0.1:2 "+open), 2, "0.0.0.0:1: after the upgrade")
		for _, flags := range []string{
			open + " -insecure-clients",
			open + " -insecure-clients=false",
			open + " -config " + settings,
			open + " -insecure-peer -peer 127.0.0.1:2",
			"-listen IP:127.0.0.1:1",
		} {
			if err := check(old, flags); err != nil {
				t.Errorf("%s: %v", flags, err)
			}
		}
		testutil.OK(t, check(t.TempDir(), open))
		testutil.OK(t, check(dataOf("0.18.0"), open))
	})
}
