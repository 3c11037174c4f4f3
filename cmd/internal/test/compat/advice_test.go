package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// readSource returns the words of a file in the source tree, separated by single spaces.
func readSource(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(testutil.SourcePath(path))
	testutil.OK(t, err)
	return strings.Join(strings.Fields(string(text)), " ")
}

// packageCheck returns the arguments of the dc_admin command that the Debian package advises before each restart.
func packageCheck(t *testing.T) string {
	t.Helper()
	script := readSource(t, "contrib/packaging/deb/postinst")
	match := regexp.MustCompile(`\\"dc_admin (.*?)\\"`).FindStringSubmatch(script)
	if match == nil {
		t.Fatal("the package advises no dc_admin command")
	}
	return match[1]
}

// followPackageAdvice runs the package's check on every node, with the dc_admin in bin.
func (f *upgradeCluster) followPackageAdvice(bin string) {
	f.t.Helper()
	args := strings.Fields("-connect UNIX:admin.sock " + packageCheck(f.t))
	for _, s := range f.servers {
		recorder{t: f.t, bin: bin}.admin(s.Dir, args...)
	}
}

func TestPackageAdvisesTheCheckOfTheGuide(t *testing.T) {
	command := "dc_admin " + packageCheck(t) + " && systemctl restart dc_server"
	if !strings.Contains(readSource(t, "docs/upgrades/README.md"), command) {
		t.Errorf("the package advises %q, but the upgrade guide does not", command)
	}
}

// TestForgottenHoldLevel checks that the guide tells the truth about a cluster that keeps -hold-level.
func TestForgottenHoldLevel(t *testing.T) {
	const warning = "Neither `dc_admin check` nor an alert reports a forgotten `-hold-level`"
	if !strings.Contains(readSource(t, "docs/upgrades/README.md"), warning) {
		t.Errorf("the upgrade guide does not say %q", warning)
	}
	testutil.Bubble(t, func(t *testing.T) {
		n := testcluster.Start(t, 1, func(cfg *raftstore.Config) { cfg.HoldLevel = true }).Leader()
		if n.Status().ReadsLevel == oldestLevel {
			t.Skip(`this build serves at only one level; run the test with "-tags next"`)
		}
		testutil.Eventually(t, "the status names the flag", func() bool {
			return strings.Contains(n.Status().LevelHeld, "-hold-level")
		})
		// The warning of "dc_admin check" and the alert's metric both depend on LevelHeldSince.
		if since := n.Status().LevelHeldSince; since != nil {
			t.Errorf("the upgrade counts as unfinished since %v", since)
		}
	})
}
