package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFileSystemWithoutSockets(t *testing.T) {
	s := &service{opts: new(options)}
	s.opts.Dir = testutil.ShortDir(t)
	at := testutil.Address(t, config.AdminAddress(s.opts.Dir))
	for _, errno := range []error{syscall.EPERM, syscall.EACCES, syscall.EOPNOTSUPP} {
		var printed strings.Builder
		config.Exit(program, s.adminListenError(at, errno), &printed)
		if !strings.Contains(printed.String(), "-admin UNIX:PATH") {
			t.Errorf("got %q, want advice to use -admin", printed.String())
		}
	}
}

// TestExclusiveLocksHaveWriteAccess checks that a node that restarts after a crash takes no lock that NFS would refuse.
// See "NFS details" in flock(2).
func TestExclusiveLocksHaveWriteAccess(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "strace")
	bin, err := testutil.Programs(t.TempDir(), "dc_server")
	testutil.OK(t, err)
	dir := testutil.ShortDir(t)
	traceUntilReady(t, bin, dir)
	trace := traceUntilReady(t, bin, dir)

	opened := regexp.MustCompile(`openat\(.*, (O_[A-Z]+).* = (\d+<.*>)`)
	locked := regexp.MustCompile(`flock\((\d+<.*/data/.*>), LOCK_EX`)
	modes := make(map[string]string)
	locks := 0
	for line := range strings.Lines(trace) {
		if m := opened.FindStringSubmatch(line); m != nil {
			modes[m[2]] = m[1]
		}
		if m := locked.FindStringSubmatch(line); m != nil {
			locks++
			if modes[m[1]] == "O_RDONLY" {
				t.Errorf("the read-only descriptor %s was locked exclusively", m[1])
			}
		}
	}
	if locks == 0 {
		t.Error("the trace shows no locks")
	}
}

// traceUntilReady starts a node in dir, kills it once it is ready, and returns its calls of openat and flock.
func traceUntilReady(t *testing.T, bin, dir string) string {
	testutil.OK(t, os.MkdirAll(filepath.Join(dir, "data"), 0o700))
	var log testutil.Buffer
	cmd := exec.CommandContext(t.Context(), "strace", "-f", "-z", "-y", "-e", "trace=openat,flock", "-o", "trace",
		filepath.Join(bin, "dc_server"), "-data", "data", "-pidfile", "data/pid", "-listen", "UNIX:socket")
	cmd.Dir = dir
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	testutil.OK(t, cmd.Start())
	testutil.Eventually(t, "the node is ready", func() bool { return strings.Contains(log.String(), "ready") })

	text, err := os.ReadFile(filepath.Join(dir, "data/pid"))
	testutil.OK(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	testutil.OK(t, err)
	testutil.OK(t, syscall.Kill(pid, syscall.SIGKILL))
	_ = cmd.Wait() // strace ends with the node's signal.
	trace, err := os.ReadFile(filepath.Join(dir, "trace"))
	testutil.OK(t, err)
	return string(trace)
}
