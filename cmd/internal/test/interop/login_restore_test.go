package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSealedLoginsSurviveTheLossOfAllDisks follows docs/encryption.md and docs/operations.md on a site with users. The
// operator adds a key ring, a tool puts the old key file back, and all disks are lost after the next backup.
func TestSealedLoginsSurviveTheLossOfAllDisks(t *testing.T) {
	sites := loginSites()
	site := sites[slices.IndexFunc(sites, func(s loginSite) bool { return s.name == "PHP" })]
	needs(t, site.needs...)
	t.Parallel()
	vault := t.TempDir()
	oldKey, lastingCopy := filepath.Join(vault, "old.key"), filepath.Join(vault, "lasting.key")
	dcAdmin := filepath.Join(bin, "dc_admin")
	output(t, dcAdmin, "seal-key", oldKey)
	f := newTestCluster(t, 3, 1)
	f.startOnEmptyDisks(t, oldKey)
	url := site.start(t, t.TempDir(), f.places[0])
	var users []*loginUser
	logInUsers := func() {
		for range 10 {
			user := &loginUser{site: site.name, url: url}
			user.logIn(t)
			users = append(users, user)
		}
	}
	checkUsers := func(when string) {
		for i, user := range users {
			if !user.isLoggedIn(t) {
				t.Fatalf("user %d is logged out %s", i, when)
			}
		}
	}
	logInUsers()

	output(t, dcAdmin, "seal-key", keyFileOf(f.nodes[0]), "-add")
	testutil.CopyFile(t, keyFileOf(f.nodes[0]), lastingCopy)
	f.deliverKeyFile(t, lastingCopy)
	testutil.Eventually(t, "all logins use the new ring", func() bool {
		return strings.Contains(f.admin(t, "status"), "not needed: they can be dropped")
	})

	f.deliverKeyFile(t, oldKey)
	for _, n := range f.nodes {
		testutil.Eventually(t, n.Name+" writes the ring back", func() bool {
			return strings.Contains(n.Log(), "wrote a key ring back")
		})
	}
	logInUsers()
	checkUsers("after the old key file came back")

	backup := filepath.Join(vault, "nightly.backup")
	f.admin(t, "backup", backup)
	f.startOnEmptyDisks(t, lastingCopy)
	f.admin(t, "restore", "-discard", backup)
	checkUsers("after the restore")
}

func keyFileOf(n *daemons.Server) string { return n.Dir + ".key" }

// deliverKeyFile replaces the key file of every node with a copy of source, and sends SIGHUP to the running nodes.
func (f *testCluster) deliverKeyFile(t *testing.T, source string) {
	t.Helper()
	for _, n := range f.nodes {
		testutil.CopyFile(t, source, keyFileOf(n)+".tmp")
		testutil.OK(t, os.Rename(keyFileOf(n)+".tmp", keyFileOf(n)))
		if n.Running() {
			testutil.OK(t, n.Signal(syscall.SIGHUP))
		}
	}
}

// startOnEmptyDisks kills all nodes, deletes their data, and starts them with copies of keyFile. The proxies keep
// running.
func (f *testCluster) startOnEmptyDisks(t *testing.T, keyFile string) {
	t.Helper()
	f.nodes.Kill()
	f.deliverKeyFile(t, keyFile)
	for _, n := range f.nodes {
		testutil.OK(t, os.RemoveAll(n.Dir))
		n.Flags("-cluster", f.nodes.Members(), "-seal", keyFileOf(n))
	}
	f.ensureRunning(t)
}
