package powercut

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSettingsOfPowerCuts checks, without QEMU, that dc_server accepts the flags of each scenario, in the guest and on
// the host.
func TestSettingsOfPowerCuts(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_admin")
	testutil.OK(t, err)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			rec := &recording{scenario: s, members: freeMembers(t)}
			h := newHost(t, system{bin: bin}, rec)
			dir := filepath.Join(h.dir, "data")
			if s.sealed {
				testutil.OK(t, os.Mkdir(dir, 0o700))
				run(t, filepath.Join(bin, "dc_admin"), "seal-key", filepath.Join(dir, "n1.key"))
			}
			checkGuestFlags(t, bin, rec.guestFlags(dir, "n1"))
			daemons.CheckSettings(t, &h.nodes[0].Process)
		})
	}
}

// TestSettingsOfDiskRequests checks, without QEMU, that dc_server accepts the flags of each node of TestDiskRequests.
func TestSettingsOfDiskRequests(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server")
	testutil.OK(t, err)
	m, dir := newMeter(t, minKeys), testutil.ShortDir(t)
	daemons.CheckSettings(t, m.hostNode(bin, dir))
	limit := []string{"-memory-limit", strconv.Itoa(m.memory)} // In the guest, a node finds the limit of its cgroup.
	checkGuestFlags(t, bin, slices.Concat(m.guestFlags(dir, "n1", trimSoon...), limit))
	checkGuestFlags(t, bin, slices.Concat(m.guestFlags(dir, "n2", m.joinFlags()...), limit))
}

// checkGuestFlags fails the test if the dc_server in the directory bin refuses the flags.
func checkGuestFlags(t *testing.T, bin string, flags []string) {
	t.Helper()
	command := append([]string{filepath.Join(bin, "dc_server")}, flags...)
	daemons.CheckSettings(t, &procs.Process{Name: "a node in the guest", Command: command})
}
