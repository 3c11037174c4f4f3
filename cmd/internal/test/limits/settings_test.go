package limits

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSettingsOfSizedNodes checks, without cgroups, that dc_server accepts the flags of a sizedCluster's first nodes,
// and of a node that joins them.
func TestSettingsOfSizedNodes(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_admin")
	testutil.OK(t, err)
	c := &sizedCluster{bin: bin, dir: testutil.ShortDir(t)}
	keyFile := filepath.Join(c.dir, "seal.key")
	testutil.OK(t, c.dcAdmin(t.Context(), "seal-key", keyFile, "-epoch", sealEpoch))
	// The flag stands in for the limit of the cgroup.
	program := []string{filepath.Join(bin, "dc_server"), "-memory-limit", strconv.Itoa(memoryLimit)}
	servers, err := daemons.NewCluster(daemons.Config{Program: program, Dir: c.dir}, 3)
	testutil.OK(t, err)
	redis, err := procs.FreeAddresses(1)
	testutil.OK(t, err)

	n := &sizedNode{Server: servers[0], redis: redis[0], keyFile: keyFile}
	n.configure("-cluster", servers.Members())
	daemons.CheckSettings(t, &n.Process)
	n.configure("-peer", n.Peer, "-join", servers[1].Peer)
	daemons.CheckSettings(t, &n.Process)
}
