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

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// parentModeEnv makes this test binary start a process, print its id, and wait to be killed.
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

// ends tells whether a process ends within a time.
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

// However this process ends, the servers end too.
func TestServersDieWithParent(t *testing.T) {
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
		t.Fatalf("it says %q", line)
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	testutil.OK(t, err)
	defer unix.Close(pidfd)
	defer unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0)
	if exitsWithin(t, pidfd, 0) {
		t.Error("it ended before its parent")
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if !exitsWithin(t, pidfd, testutil.Timeout) {
		t.Error("it lives on")
	}
}

// The error for a server that ends by itself quotes what it printed.
func TestDiedQuotesOutput(t *testing.T) {
	p := Process{Name: "n1", Command: []string{"sh", "-c", "echo the disk is full; exit 3"}}
	testutil.OK(t, p.Start())
	if status, err := p.Wait(t.Context()); status != 3 || err != nil {
		t.Errorf("status %d: %v", status, err)
	}
	if err := fmt.Sprint(p.Died()); !strings.Contains(err, "the disk is full") || !strings.Contains(err, "status 3") {
		t.Error(err)
	}
}

func TestKill(t *testing.T) {
	p := Process{Name: "n1", Command: []string{"sleep", "1000"}}
	p.Kill() // does nothing: it does not run
	testutil.OK(t, p.Start())
	testutil.OK(t, p.Died())
	p.Kill()
	if p.Running() {
		t.Error("it lives on")
	}
}

// A server that is stopped just after its start has not yet begun to handle signals. That is no failure; a server that
// has begun to work and dies of SIGTERM is one.
func TestStopRightAfterStart(t *testing.T) {
	p := Process{Name: "n1", Command: []string{"sleep", "1000"}}
	testutil.OK(t, p.Start())
	testutil.OK(t, p.Stop())
	p.Command = []string{"sh", "-c", "echo ready; exec sleep 1000"}
	testutil.OK(t, p.Start())
	testutil.Eventually(t, "its first word", func() bool { return p.Log() != "" })
	if err := p.Stop(); err == nil || !strings.Contains(err.Error(), "ready") {
		t.Error(err)
	}
}

// Only their flags set what servers do.
func TestFilterEnv(t *testing.T) {
	got := filterEnv([]string{"PATH=/bin", "ETCD_NAME=x", "ETCDCTL_API=3", "DC_SERVER_READS=local", "GOGC=50"})
	if want := []string{"PATH=/bin", "GOGC=50"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
