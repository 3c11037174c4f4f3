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

	"github.com/distcache/distcache/internal/test/testutil"
)

// A machine is a sandbox in which a test can install packages. It has an overlay of the host's file system, an empty
// /tmp and its own network namespace, but shares the host's process namespace.
type machine struct {
	t      *testing.T
	root   string
	pid    string // the process that keeps the namespaces alive
	chroot string // absolute path of chroot, so that it is found with any PATH
}

// mountScript mounts a sandbox's file systems under the directory $1, and keeps running until its standard input is
// closed.
const mountScript = `set -e
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount -t tmpfs none "$1/root/tmp"
mount -t proc none "$1/root/proc"
mount --bind /dev "$1/root/dev"
echo mounted
read end || :`

// newMachine creates a sandbox, or calls [testutil.Missing] if the system does not allow that.
func newMachine(t *testing.T) *machine {
	t.Helper()
	dir := t.TempDir()
	// The mounts and the network live in new namespaces, which disappear when this process exits.
	cmd := exec.Command("unshare", "--mount", "--net", "--propagation", "private", "sh", "-c", mountScript, "sh", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	// Stay on this thread, because the kernel sends Pdeathsig to the child when the thread that started it exits.
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	testutil.OK(t, err)
	out, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	if err := cmd.Start(); err != nil {
		testutil.Missing(t, "cannot create a mount namespace: %v", err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
	})
	if said, err := io.ReadAll(io.LimitReader(out, int64(len("mounted")))); string(said) != "mounted" {
		in.Close()
		_ = cmd.Wait()
		testutil.Missing(t, "cannot mount an overlay file system: %v, %s", err, &stderr)
	}
	chroot, err := exec.LookPath("chroot")
	testutil.OK(t, err)
	return &machine{t, filepath.Join(dir, "root"), strconv.Itoa(cmd.Process.Pid), chroot}
}

// command returns a command that runs inside the sandbox.
func (m *machine) command(args ...string) *exec.Cmd {
	ns := "/proc/" + m.pid + "/ns/"
	cmd := exec.Command("nsenter", append([]string{"--mount=" + ns + "mnt", "--net=" + ns + "net", m.chroot, m.root},
		args...)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C"}
	return cmd
}

// run runs a command in the sandbox and returns its combined output. It fails the test if the command fails.
func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// copyIn copies the host file at path into the sandbox, under the name to.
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
