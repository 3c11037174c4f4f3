package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// processStatus parses /proc/PID/status into a map from each field name to its values.
func processStatus(t *testing.T, pid int) map[string][]string {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	testutil.OK(t, err)
	lines := map[string][]string{}
	for line := range strings.Lines(string(b)) {
		name, value, _ := strings.Cut(line, ":")
		lines[name] = strings.Fields(value)
	}
	return lines
}

func TestDropPrivileges(t *testing.T) {
	testutil.NeedsLinux(t, "/proc")
	needRoot(t)
	for _, c := range []struct{ user, uid, gid, groups string }{
		{"nobody", "65534", "65534", "65534"},
		{"65534", "65534", "65534", "65534"},
		{"12345:54321", "12345", "54321", "54321"},
	} {
		t.Run(c.user, func(t *testing.T) {
			dir := testutil.ShortDir(t)
			testutil.OK(t, os.Chmod(dir, 0o755))
			cmd := startTestd(t, dir, "-user", c.user, "-pidfile", "run.pid", "-dir", "data/own", "-private",
				"UNIX:admin.sock", "-sockperms", "666")
			tasks, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", cmd.Process.Pid))
			if err != nil || len(tasks) < 2 {
				t.Fatalf("threads: %v, %v", tasks, err)
			}
			for _, task := range tasks {
				var tid int
				fmt.Sscan(task.Name(), &tid)
				st := processStatus(t, tid)
				for _, id := range st["Uid"] {
					if id != c.uid {
						t.Errorf("thread %d has the users %v", tid, st["Uid"])
					}
				}
				for _, id := range st["Gid"] {
					if id != c.gid {
						t.Errorf("thread %d has the groups %v", tid, st["Gid"])
					}
				}
				if got := strings.Join(st["Groups"], " "); got != c.groups {
					t.Errorf("thread %d has the supplementary groups %s", tid, got)
				}
				if got := st["CapEff"][0]; strings.Trim(got, "0") != "" {
					t.Errorf("thread %d has the capabilities %s", tid, got)
				}
			}
			for name, want := range map[string]struct {
				uid  string
				mode os.FileMode
			}{
				"run.pid":       {"0", 0o644},
				"up.sock":       {"0", 0o666 | os.ModeSocket},
				"admin.sock":    {c.uid, 0o600 | os.ModeSocket},
				"data":          {"0", 0o755 | os.ModeDir},
				"data/own":      {c.uid, 0o700 | os.ModeDir},
				"data/own/mine": {c.uid, 0o600},
			} {
				info, err := os.Lstat(filepath.Join(dir, name))
				if err != nil {
					t.Error(err)
					continue
				}
				if got := fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid); got != want.uid || info.Mode() != want.mode {
					t.Errorf("%s is user %s's, %v; want %s's, %v", name, got, info.Mode(), want.uid, want.mode)
				}
			}
			// Stop the daemon and check that its PID file and sockets are deleted. Only root can delete them, so this
			// tests the root helper process.
			cmd.Process.Signal(syscall.SIGTERM)
			testutil.Ended(t, cmd.Process.Pid)
			for _, name := range []string{"run.pid", "up.sock", "admin.sock"} {
				if _, err := os.Lstat(filepath.Join(dir, name)); !os.IsNotExist(err) {
					t.Errorf("%s is still there: %v", name, err)
				}
			}
		})
	}
}

func TestUnknownUser(t *testing.T) {
	testutil.Large(t)
	for user, want := range map[string]string{
		"no-such-user":        `there is no user "no-such-user"`,
		"4000000":             "use UID:GROUP",
		"root:no-such-group":  `there is no group "no-such-group"`,
		"no-such-user:nobody": `there is no user "no-such-user"`,
	} {
		out, err := testd(t, testutil.ShortDir(t), "-daemon", "-user", user, "-listen", "UNIX:up.sock").CombinedOutput()
		if exitCode(err) != 2 || !strings.Contains(string(out), want) {
			t.Errorf("-user %s: exit status %d, output %q", user, exitCode(err), out)
		}
	}
}

func TestOnlyRootCanSwitchUser(t *testing.T) {
	testutil.Large(t)
	needRoot(t)
	cmd := testd(t, "/", "-user", "daemon", "-listen", "UNIX:/nonexistent/up.sock")
	// The user "nobody" cannot access the test binary's directory, so run a copy.
	dir := testutil.ShortDir(t)
	os.Chmod(dir, 0o755)
	b, err := os.ReadFile(cmd.Path)
	testutil.OK(t, err)
	cmd.Path = filepath.Join(dir, "testd")
	testutil.OK(t, os.WriteFile(cmd.Path, b, 0o755))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	out, err := cmd.CombinedOutput()
	if exitCode(err) != 1 || !strings.Contains(string(out), "only root can become another user") {
		t.Errorf("exit status %d, output %q", exitCode(err), out)
	}
}
