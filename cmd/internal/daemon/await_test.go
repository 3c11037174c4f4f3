package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAwaitUnderSystemd checks that a waiting service shows its reason, does not hold up the boot, and is not killed by
// the watchdog.
func TestAwaitUnderSystemd(t *testing.T) {
	testutil.LargeButRaced(t)
	c, path := fakeSystemd(t)
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "40000")
	dir := testutil.ShortDir(t)
	cmd := testd(t, dir, "-await", "key", "-listen", "UNIX:up.sock")
	testutil.OK(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	for _, want := range []string{"STATUS=waiting for a file: stat key: no such", "READY=1", "WATCHDOG=1"} {
		if got := readNotification(t, c); !strings.HasPrefix(got, want) {
			t.Fatalf("got notification %q, want %q", got, want)
		}
	}
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "key"), nil, 0o600))
	got := readNotification(t, c)
	for got == "WATCHDOG=1" {
		got = readNotification(t, c)
	}
	if got != "STATUS=" {
		t.Errorf("got notification %q, want an empty status", got)
	}
	if pid := pidOf(filepath.Join(dir, "up.sock")); pid != cmd.Process.Pid {
		t.Errorf("got the response %d, want the daemon's PID", pid)
	}
}

// TestAwaitInTheBackground checks that -daemon says what the service waits for, and returns.
func TestAwaitInTheBackground(t *testing.T) {
	testutil.Large(t)
	dir := testutil.ShortDir(t)
	out, err := testd(t, dir, "-await", "key", "-listen", "UNIX:up.sock", "-daemon", "-pidfile", "pid", "-log-file",
		"log").CombinedOutput()
	testutil.OK(t, err)
	killLater(t, filepath.Join(dir, "pid"))
	if !strings.Contains(string(out), "waiting for a file") {
		t.Errorf("unexpected output: %s", out)
	}
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "key"), nil, 0o600))
	if pidOf(filepath.Join(dir, "up.sock")) == 0 {
		t.Error("the daemon does not respond")
	}
}
