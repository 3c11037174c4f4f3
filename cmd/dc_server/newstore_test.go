package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

// runCheck runs dc_server with args and -check, and returns its output and exit status.
func runCheck(t *testing.T, args ...string) (out string, status int) {
	t.Helper()
	var b bytes.Buffer
	err := run(t.Context(), append(args, "-listen", "IP:127.0.0.1:0", "-check"), &b, &b)
	status = config.Exit(program, err, &b)
	return b.String(), status
}

// TestServiceDoesNotLoseItsStore checks that dc_server, run as a systemd service, refuses to start with an empty store
// if it had data before. To start empty anyway, the operator must create the new data directory.
func TestServiceDoesNotLoseItsStore(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		home, disks := t.TempDir(), t.TempDir()
		t.Setenv("STATE_DIRECTORY", home)
		first, wrong := filepath.Join(disks, "sessions"), filepath.Join(disks, "sesions")
		began := func(dir string) { start(t, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", dir).Stop() }
		refused := func(name, want string, args ...string) {
			t.Helper()
			args = append(args, "-node", "n1")
			if out, status := runCheck(t, args...); status != 2 || !strings.Contains(out, want) {
				t.Errorf("%s: -check: status %d, %s, want %s", name, status, out, want)
			}
			var log bytes.Buffer
			err := run(t.Context(), append(args, "-listen", "IP:127.0.0.1:0"), &log, &log)
			if status := config.Exit(program, err, &log); status == 0 || !strings.Contains(log.String(), want) {
				t.Errorf("%s: status %d, %s, want %s", name, status, &log, want)
			}
		}

		if out, status := runCheck(t, "-node", "n1", "-data", first); status != 0 ||
			!strings.Contains(out, "would create a new, empty store in "+first) {
			t.Errorf("a first boot: status %d, %s", status, out)
		}
		began(first)
		refused("misspelled", wrong+" does not exist, and this service's data is in "+first, "-data", wrong)
		testutil.OK(t, os.Rename(first, first+".away"))
		refused("gone", first+", where this service stored its data, no longer exists", "-data", first)
		testutil.OK(t, os.Rename(first+".away", first))
		refused("relative", mustAbs(t, "nowhere")+" does not exist", "-data", "nowhere")

		testutil.OK(t, os.Mkdir(wrong, 0o700)) // dc_server accepts a new -data path if the directory already exists
		began(wrong)
		refused("the store before, gone too", "service's data is in "+wrong, "-data", filepath.Join(disks, "x"))

		// Pretend that the service's previous store was on a file system that is no longer mounted.
		testutil.OK(t, os.WriteFile(locationPath(), []byte(disks+"/disk\n"+disks+"\n"), 0o600))
		testutil.OK(t, os.Mkdir(disks+"/disk", 0o700))
		refused("not mounted", "is not mounted at "+disks, "-data", disks+"/disk")
	})
}

func mustAbs(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	testutil.OK(t, err)
	return path
}

// TestServiceLeavesItsStateDirectory simulates a systemd service whose data is in $STATE_DIRECTORY. It checks that
// dc_server rejects a mistyped -data, and does not start with an empty store.
func TestServiceLeavesItsStateDirectory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		home := t.TempDir()
		t.Setenv("STATE_DIRECTORY", home)
		if out, status := runCheck(t, "-node", "n1", "-data", "data"); status != 2 ||
			!strings.Contains(out, "-data data is a relative path, which this service resolves to "+mustAbs(t,
				"data")) {
			t.Errorf("a relative path: status %d, %s", status, out)
		}
		start(t, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", home).Stop()
		elsewhere := filepath.Join(t.TempDir(), "data")
		if out, status := runCheck(t, "-node", "n1", "-data", elsewhere); status != 2 ||
			!strings.Contains(out, "service's data is in "+home) {
			t.Errorf("status %d, %s", status, out)
		}
		if _, err := os.Stat(locationPath()); !os.IsNotExist(err) {
			t.Errorf("the location file exists although the data is in the state directory: %v", err)
		}
	})
}

// TestCheckNamesANewStore checks that, outside systemd, -check reports that a start would create a new store, and names
// any existing store of the same node nearby.
func TestCheckNamesANewStore(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("STATE_DIRECTORY", "")
		dir := t.TempDir()
		a, b := dir+"/a", dir+"/b"
		start(t, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", a).Stop()
		for args, want := range map[string]string{
			"-node n1 -data " + a: "",
			"-node n2 -data " + b: "would create a new, empty store in " + b + "\n",
			"-node n1 -data " + b: "in " + b + "; a node with this name already has a store in " + a + "\n",
			"-node n2":            "under systemd",
			"-node n2 -data " + a: "To keep its data, start it with -node n1",
			"-node n2 -insecure-peer -cluster n1=h1:1,n2=h2:2 -data " + b: b + " and enter the cluster as a new node\n",
		} {
			out, status := runCheck(t, strings.Fields(args)...)
			if !strings.Contains(out, want) || want == "" && strings.Contains(out, "new, empty") ||
				(status == 0) == strings.Contains(want, "To keep its data") {
				t.Errorf("%s: status %d, %s, want %s", args, status, out, want)
			}
		}
	})
}
