package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// daemonCommand returns a command that runs dc_server with args and -daemon, as an init script would.
func daemonCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	realclock.Check(t)
	self, err := os.Executable()
	testutil.OK(t, err)
	cmd := exec.Command(self, append(args, "-daemon")...)
	cmd.Env = append(os.Environ(), serverEnv...)
	return cmd
}

func TestDaemonOfAnotherUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user: run this test as root")
	}
	dir := testutil.ShortDir(t) // The user "nobody" must be able to reach the directory, which rules out t.TempDir.
	testutil.OK(t, os.Chmod(dir, 0o755))
	pidFile, socket, data := filepath.Join(dir, "pid"), filepath.Join(dir, "sock"), filepath.Join(dir, "data")
	args := []string{"-listen", "UNIX:" + socket, "-sockperms", "666", "-user", "nobody", "-pidfile", pidFile,
		"-data", data, "-node", "n1", "-timeout", longTimeout, "-log-file", filepath.Join(dir, "log")}
	if out, err := daemonCommand(t, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(pidFile)
	testutil.OK(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	testutil.OK(t, err)
	defer func() { // kill the daemon even if the test fails
		syscall.Kill(pid, syscall.SIGKILL)
		testutil.Ended(t, pid)
	}()
	for path, want := range map[string]struct {
		uid  uint32
		mode os.FileMode
	}{
		pidFile:                           {0, 0o644},
		socket:                            {0, 0o666},
		data:                              {65534, 0o700},
		filepath.Join(data, "state.db"):   {65534, 0o600},
		filepath.Join(data, "admin.sock"): {65534, 0o600},
	} {
		info, err := os.Lstat(path)
		if err != nil {
			t.Error(err)
		} else if st := info.Sys().(*syscall.Stat_t); st.Uid != want.uid || info.Mode().Perm() != want.mode {
			t.Errorf("%s is user %d's, %v", path, st.Uid, info.Mode())
		}
	}
	client, err := net.Dial("unix", socket)
	testutil.OK(t, err)
	defer client.Close()
	wantResponse(t, client, wire.OpAdd, wire.AppendAdd(nil, []byte("id"), []byte("data"), wire.MaxTimeout), "\x00")

	// A second daemon with the same flags must fail with an explanation, and must not disturb the first.
	out, err := daemonCommand(t, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), fmt.Sprintf("held by process %d", pid)) {
		t.Errorf("a second one: %v, %s", err, out)
	}
	wantResponse(t, client, wire.OpGet, []byte("id"), "data")

	syscall.Kill(pid, syscall.SIGTERM)
	testutil.Ended(t, pid)
	for _, path := range []string{pidFile, socket, filepath.Join(data, "admin.sock")} {
		if _, err := os.Lstat(path); !os.IsNotExist(err) {
			t.Errorf("%s is left: %v", path, err)
		}
	}
}

// TestDaemonOfAnotherUserRenews checks that a server started by root with -user loads a renewed certificate whose key
// file belongs to the unprivileged user.
func TestDaemonOfAnotherUserRenews(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user: run this test as root")
	}
	dir, ca := testutil.ShortDir(t), certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node})
	certs, pidFile, log := filepath.Join(dir, "certs"), filepath.Join(dir, "pid"), filepath.Join(dir, "log")
	for _, d := range []string{dir, certs} {
		testutil.OK(t, os.MkdirAll(d, 0o755))
		testutil.OK(t, os.Chmod(d, 0o755))
	}
	deliver := func() (serial string) {
		for _, name := range []string{"cert.pem", "key.pem", "ca.pem"} {
			path := filepath.Join(certs, name)
			testutil.CopyFile(t, filepath.Join(ca, "n1", name), path)
			testutil.OK(t, errors.Join(os.Chown(path, 65534, 65534), os.Chmod(path, 0o600)))
		}
		info, err := tlsconf.Show(certs)
		testutil.OK(t, err)
		return info.Serial
	}
	deliver()
	out, err := daemonCommand(t, "-memory", "-listen", "UNIX:"+filepath.Join(dir, "sock"), "-certs", certs,
		"-user", "nobody", "-pidfile", pidFile, "-log-file", log).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(pidFile)
	testutil.OK(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	testutil.OK(t, err)
	defer func() {
		syscall.Kill(pid, syscall.SIGTERM)
		testutil.Ended(t, pid)
	}()
	renew(t, ca, tlsconf.Node, "n1")
	serial := deliver()
	testutil.Until(t, func() error {
		said, err := os.ReadFile(log)
		if err == nil && !strings.Contains(string(said), "serial="+serial) {
			err = fmt.Errorf("the new certificate is not in use: %s", said)
		}
		return err
	})
}

func TestDaemonThatCannotStart(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.OK(t, err)
	defer l.Close()
	for _, c := range []struct {
		args   []string
		status int
		say    string
	}{
		{[]string{"-memory", "-listen", "IP:" + l.Addr().String()}, 1, "dc_server: -listen IP:" + l.Addr().String()},
		{[]string{"-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", "/proc/data"}, 1, "dc_server: data directory: "},
		{[]string{"-memory"}, 2, "dc_server: -listen is required"},
		{[]string{"-memory", "-listen", "IP:127.0.0.1:0", "-pidfile", "/nonexistent/pid"}, 1, "dc_server: -pidfile: "},
		{[]string{"-memory", "-listen", "IP:127.0.0.1:0", "-user", "no-such-user"}, 2,
			`there is no user "no-such-user"`},
	} {
		log := filepath.Join(t.TempDir(), "log")
		cmd := daemonCommand(t, append(c.args, "-log-file", log)...)
		out, err := cmd.CombinedOutput()
		if err == nil || cmd.ProcessState.ExitCode() != c.status || !strings.Contains(string(out), c.say) {
			t.Errorf("%v: %v, %s", c.args, err, out)
		}
	}
}
