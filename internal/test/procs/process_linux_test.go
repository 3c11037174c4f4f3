package procs

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// parentModeEnv is the environment variable that makes this test binary start a child process, print the child's PID,
// and wait to be killed.
const parentModeEnv = "PROCS_TEST_PARENT"

func TestMain(m *testing.M) {
	if os.Getenv(parentModeEnv) != "" {
		p := Process{Command: []string{"sleep", "1000"}}
		if err := p.Start(); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println(p.Pid())
		select {}
	}
	os.Exit(m.Run())
}

// exitsWithin reports whether the process identified by pidfd exits within the given time.
func exitsWithin(t *testing.T, pidfd int, within time.Duration) bool {
	t.Helper()
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, int(within.Milliseconds()))
		if err == nil {
			return n > 0
		} else if err != unix.EINTR {
			t.Fatal(err)
		}
	}
}

// TestServersDieWithParent checks that child processes exit when their parent is killed.
func TestServersDieWithParent(t *testing.T) {
	testutil.Large(t)
	self, err := os.Executable()
	testutil.OK(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), parentModeEnv+"=1")
	out, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	testutil.OK(t, cmd.Start())
	line, _ := bufio.NewReader(out).ReadString('\n')
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatalf("got output %q, want a PID", line)
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	testutil.OK(t, err)
	defer unix.Close(pidfd)
	defer unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0)
	if exitsWithin(t, pidfd, 0) {
		t.Error("the child exited before its parent")
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if !exitsWithin(t, pidfd, testutil.Timeout) {
		t.Error("the process is still running")
	}
}

// TestDiedQuotesOutput checks that the error from Died includes the exit status and the output of the process.
func TestDiedQuotesOutput(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		p := Process{Name: "n1", Command: []string{"sh", "-c", "echo the disk is full; exit 3"}}
		testutil.OK(t, p.Start())
		if status, err := p.Wait(t.Context()); status != 3 || err != nil {
			t.Errorf("status %d: %v", status, err)
		}
		if err := fmt.Sprint(p.Died()); !strings.Contains(err, "the disk is full") ||
			!strings.Contains(err, "status 3") {
			t.Error(err)
		}
	})
}

func TestKill(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		p := Process{Name: "n1", Command: []string{"sleep", "1000"}}
		p.Kill() // does nothing, since the process is not running yet
		testutil.OK(t, p.Start())
		testutil.OK(t, p.Died())
		p.Kill()
		if p.Running() {
			t.Error("the process is still running")
		}
	})
}

// TestStopRightAfterStart checks that Stop succeeds if SIGTERM kills a process that has not finished starting, but
// fails if SIGTERM kills a process that has already printed output.
func TestStopRightAfterStart(t *testing.T) {
	testutil.Large(t)
	p := Process{Name: "n1", Command: []string{"sleep", "1000"}}
	testutil.OK(t, p.Start())
	testutil.OK(t, p.Stop())
	p.Command = []string{"sh", "-c", "echo ready; exec sleep 1000"}
	testutil.OK(t, p.Start())
	testutil.Eventually(t, "the process prints its first output", func() bool { return p.Log() != "" })
	if err := p.Stop(); err == nil || !strings.Contains(err.Error(), "ready") {
		t.Error(err)
	}
}

// TestFilterEnv checks that variables that configure etcd or dc_server are not passed to child processes.
func TestFilterEnv(t *testing.T) {
	got := filterEnv([]string{"PATH=/bin", "ETCD_NAME=x", "ETCDCTL_API=3", "DC_SERVER_READS=local", "GOGC=50"})
	if want := []string{"PATH=/bin", "GOGC=50"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
