package daemon

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestLockedOut(t *testing.T) {
	perms := func(mode fs.FileMode) *fs.FileMode { return &mode }
	for _, test := range []struct {
		options Options
		mode    fs.FileMode
		want    string
	}{
		{Options{sockPerms: perms(0o660)}, 0o660, ""},
		{Options{sockPerms: perms(0o600)}, 0o600, ""},
		{Options{sockPerms: perms(0o222)}, 0o222, ""},
		{Options{sockPerms: perms(0o440)}, 0o440, "the socket's owner, the socket's group"},
		{Options{sockPerms: perms(0o640)}, 0o640, "the socket's group"},
		{Options{sockPerms: perms(0o600), sockGroup: "www"}, 0o600, "the socket's group"},
		{Options{sockGroup: "www"}, 0o755, "the socket's group"}, // -sockperms is not given, so the umask sets the mode
		{Options{sockOwner: "www"}, 0o755, ""},
	} {
		if got := strings.Join(test.options.lockedOut(test.mode), ", "); got != test.want {
			t.Errorf("%o with %+v: got %q, want %q", test.mode, test.options, got, test.want)
		}
	}
}

// TestStartupWarnings checks that each warning about a suspicious setting is logged exactly once, before the -daemon
// command returns.
func TestStartupWarnings(t *testing.T) {
	testutil.Large(t)
	t.Setenv("TESTD_SOCKPERM", "660")
	for name, test := range map[string]struct {
		args []string
		want string
	}{
		"permissions": {[]string{"-sockperms", "440"}, "the socket's group cannot connect"},
		"no socket":   {[]string{"-sockperms", "660"}, "has no effect\" flags=-sockperms"},
		"variable":    {nil, "variable=TESTD_SOCKPERM"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := testutil.ShortDir(t)
			args := append(test.args, "-daemon", "-log-file", "log", "-pidfile", "pid", "-listen")
			if name == "no socket" {
				args = append(args, "IP:127.0.0.1:0", "-private", "UNIX:up.sock")
			} else {
				args = append(args, "UNIX:up.sock")
			}
			if out, err := testd(t, dir, args...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			killLater(t, filepath.Join(dir, "pid"))
			log, err := os.ReadFile(filepath.Join(dir, "log"))
			if err != nil || strings.Count(string(log), test.want) != 1 {
				t.Errorf("read error %v; want %q exactly once in the log:\n%s", err, test.want, log)
			}
		})
	}
}

func TestFilesOfFlags(t *testing.T) {
	set, opts := flagsForTest()
	if _, err := set.Parse([]string{"-pidfile", "/p", "-log-file", "/l"}, nil); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(opts.Files(), " "); got != "/p /l" {
		t.Errorf("got %s", got)
	}
}
