package daemon

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// asDaemon is the environment variable that makes the test binary run as a minimal daemon. The daemon listens on
// -listen, sends its PID to each client, and stops on a signal.
const asDaemon = "DAEMON_TEST_RUN"

func TestMain(m *testing.M) {
	if os.Getenv(asDaemon) != "" || isRemover() {
		os.Exit(Main("testd", runTestDaemon))
	}
	os.Exit(m.Run())
}

func runTestDaemon(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	set := config.New("testd", "usage: testd")
	var listen, private []wire.Address
	var dir, reload, await string
	set.Group("Test")
	set.Addresses(&listen, "listen", "where to listen")
	set.Addresses(&private, "private", "where to listen for root and oneself")
	set.String(&dir, "dir", "DIR", "a directory", "a directory of its own")
	set.String(&reload, "reload", "FILE", "a file", "made at SIGHUP")
	set.String(&await, "await", "FILE", "a file", "needed to start")
	opts := Flags(set)
	if _, err := set.Parse(args, stdout); err != nil {
		return err
	}
	return opts.Run(ctx, "testd", stderr, func(ctx context.Context, p *Process) error {
		if reload != "" {
			p.OnHangup(func() { _ = os.WriteFile(reload, nil, 0o600) })
		}
		var open []net.Listener
		for _, at := range listen {
			l, err := p.Listen(ctx, at)
			if err != nil {
				return err
			}
			open = append(open, l)
		}
		for _, at := range private {
			l, err := p.ListenPrivate(ctx, at)
			if err != nil {
				return err
			}
			open = append(open, l)
		}
		if dir != "" {
			if err := p.OwnDirectory(dir); err != nil {
				return err
			}
		}
		if err := p.DropPrivileges(); err != nil {
			return err
		}
		if await != "" {
			exists := func() error { _, err := os.Stat(await); return err }
			if err := p.Await(ctx, "waiting for a file", exists); err != nil {
				return err
			}
		}
		if dir != "" {
			if err := os.WriteFile(filepath.Join(dir, "mine"), nil, 0o600); err != nil {
				return err
			}
		}
		for _, l := range open {
			go func() {
				for {
					nc, err := l.Accept()
					if err != nil {
						return
					}
					io.WriteString(nc, strconv.Itoa(os.Getpid())+"\n")
					nc.Close()
				}
			}()
		}
		err := p.Ready(func(context.Context) error { return nil })
		if err != nil {
			return err
		}
		p.Log.Info("ready")
		<-ctx.Done()
		p.Stopping()
		for _, l := range open {
			l.Close()
		}
		return nil
	})
}

// testd returns a command, not yet started, that runs the test daemon in dir with the given arguments.
func testd(t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	realclock.Check(t)
	path, err := os.Executable()
	testutil.OK(t, err)
	cmd := exec.Command(path, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), asDaemon+"=1", "GORACE=atexit_sleep_ms=0")
	return cmd
}

// startTestd starts the test daemon in the foreground and waits until it responds on its socket.
func startTestd(t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := testd(t, dir, append(args, "-listen", "UNIX:up.sock")...)
	startCommand(t, cmd)
	return cmd
}

func startCommand(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	testutil.OK(t, cmd.Start())
	ended := make(chan struct{})
	go func() { cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGKILL)
		<-ended
		if t.Failed() {
			t.Logf("standard error:\n%s", stderr.String())
		}
	})
	testutil.Eventually(t, "the daemon responds", func() bool {
		select {
		case <-ended:
			t.Fatalf("the daemon exited with %v", cmd.ProcessState)
		default:
		}
		return pidOf(filepath.Join(cmd.Dir, "up.sock")) == cmd.Process.Pid
	})
}

// startDetachedTestd starts the test daemon with -daemon and returns its PID. The daemon is killed when the test ends.
func startDetachedTestd(t *testing.T, dir string, args ...string) int {
	t.Helper()
	cmd := testd(t, dir, append(args, "-daemon", "-listen", "UNIX:up.sock")...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %s", err, stderr.String())
	}
	// There is no need to poll, because the -daemon command returns only once the daemon is ready.
	pid := pidOf(filepath.Join(dir, "up.sock"))
	if pid == 0 {
		t.Fatal("-daemon returned, but the daemon does not respond")
	}
	t.Cleanup(func() {
		syscall.Kill(pid, syscall.SIGKILL)
		testutil.Ended(t, pid)
	})
	return pid
}

// killLater kills the process named in pidFile when the test ends.
func killLater(t *testing.T, pidFile string) {
	t.Helper()
	b, err := os.ReadFile(pidFile)
	testutil.OK(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	testutil.OK(t, err)
	t.Cleanup(func() {
		syscall.Kill(pid, syscall.SIGKILL)
		testutil.Ended(t, pid)
	})
}

// flagsForTest returns a flag set that contains only the shared daemon flags.
func flagsForTest() (*config.Set, *Options) {
	set := config.New("testd", "")
	return set, Flags(set)
}

// pidOf connects to the test daemon's socket and returns the daemon's PID, or 0 if it does not respond.
func pidOf(socket string) int {
	nc, err := net.Dial("unix", socket)
	if err != nil {
		return 0
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(time.Minute))
	b, _ := io.ReadAll(nc)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	return pid
}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user: run this test as root to check -user, -sockowner and -sockgroup")
	}
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		return -1
	}
	return 0
}
