package dist

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A machine is a copy of this one's file system (an overlay) with a network of its own, in which a test can install
// things. Its processes are this machine's.
type machine struct {
	t      *testing.T
	root   string
	pid    string // of the process that keeps the mounts
	chroot string // the program, whatever PATH a command has
}

// enter is the command that keeps a machine's mounts until its standard input ends: $1 is where they go.
const mountScript = `set -e
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount -t proc none "$1/root/proc"
mount --bind /dev "$1/root/dev"
echo mounted
read end || :`

// newMachine makes a machine, or skips the test where that is not possible.
func newMachine(t *testing.T) *machine {
	t.Helper()
	dir := t.TempDir()
	// The mounts and the network are in namespaces of their own, and gone with the process.
	cmd := exec.Command("unshare", "--mount", "--net", "--propagation", "private", "sh", "-c", mountScript, "sh", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the parent that counts for Pdeathsig is the thread
	t.Cleanup(runtime.UnlockOSThread)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	testutil.OK(t, err)
	out, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	if err := cmd.Start(); err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
	})
	if said, err := io.ReadAll(io.LimitReader(out, int64(len("mounted")))); string(said) != "mounted" {
		in.Close()
		_ = cmd.Wait()
		t.Skipf("no file system of its own can be made here: %v, %s", err, &stderr)
	}
	chroot, err := exec.LookPath("chroot")
	testutil.OK(t, err)
	return &machine{t, filepath.Join(dir, "root"), strconv.Itoa(cmd.Process.Pid), chroot}
}

// command is a command on the machine.
func (m *machine) command(args ...string) *exec.Cmd {
	ns := "/proc/" + m.pid + "/ns/"
	cmd := exec.Command("nsenter", append([]string{"--mount=" + ns + "mnt", "--net=" + ns + "net", m.chroot, m.root},
		args...)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C"}
	return cmd
}

// run runs a command, which must succeed, and returns all that it prints.
func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// take copies a file of this machine to the other.
func (m *machine) copyIn(path, to string) {
	m.t.Helper()
	f, err := os.Open(path)
	testutil.OK(m.t, err)
	defer f.Close()
	m.write(to, f)
}

func (m *machine) write(path string, content io.Reader) {
	m.t.Helper()
	cmd := m.command("sh", "-c", `cat >"$1"`, "sh", path)
	cmd.Stdin = content
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("writing %s: %v\n%s", path, err, out)
	}
}
