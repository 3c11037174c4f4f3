package docscheck

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

const commandTimeout = 2 * time.Minute // the maximum run time of one command

// shellScript is the bash script that runs the commands of a guide. It first sets up the IP addresses and directories
// that the guides use, keeping the directories under $1. It then reads file names from standard input and sources each
// file. After each file it prints the exit status and the PID of the latest background process.
const shellScript = `set -e
mount --make-rprivate /
for dir in etc run var/lib var/log; do
	mkdir -p "$1/$dir"
	[ $dir != etc ] || cp -a /etc/. "$1/etc" 2>/dev/null || :
	mount --bind "$1/$dir" "/$dir"
done
echo 'hosts: files' >/etc/nsswitch.conf
ip link set lo up
for end in 1 2 3 4; do ip address add 10.0.0.$end/32 dev lo; done
set +e
shopt -s expand_aliases
echo ready
while read -r step; do
	. "$step" >"$step.out" 2>&1 </dev/null
	echo $? $!
done`

// A shell runs the commands of one guide in order in a single bash process. Daemons run in the background.
type shell struct {
	t         *testing.T
	dir       string // holds the script and the output of each command
	in        io.Writer
	responses chan string
	steps     int
	daemons   []*daemon // the background processes, in the order in which they were started
}

// A daemon is a background process that was started by a command in a guide.
type daemon struct {
	command     string
	pid         int
	log         string // path of the log file
	exited      bool
	status      int
	exitHandled bool // whether the exit was expected or has already been reported
}

// newShell starts a shell that has the directories bin and testdata/bin in its PATH. The shell is killed when the test
// ends. It is PID 1 of its namespace, so all its child processes die with it.
func newShell(t *testing.T, bin string) *shell {
	t.Helper()
	dir := t.TempDir()
	work := filepath.Join(dir, "work")
	for _, err := range []error{os.Mkdir(work, 0o700), os.Symlink(bin, filepath.Join(work, "bin"))} {
		testutil.OK(t, err)
	}
	cmd := exec.Command("bash", "-c", shellScript, "bash", filepath.Join(dir, "root"))
	cmd.Dir = work
	scripts, err := filepath.Abs("testdata/bin")
	testutil.OK(t, err)
	makefile := filepath.Join(dir, "Makefile") // MAKEFILES cannot name a path that has a space.
	testutil.OK(t, os.Symlink(testutil.SourcePath("Makefile"), makefile))
	cmd.Env = []string{"HOME=" + work, "LC_ALL=C.UTF-8", "TMPDIR=/run",
		"MAKEFILES=" + makefile, "GO=true", // The programs are already built.
		"PATH=" + bin + ":" + scripts + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Pdeathsig:  syscall.SIGKILL,
	}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	in, err := cmd.StdinPipe()
	testutil.OK(t, err)
	out, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	var why bytes.Buffer
	cmd.Stderr = &why
	const lacking = "cannot create the namespaces that the guides need; try running as root: %v"
	if err := cmd.Start(); err != nil {
		testutil.Missing(t, lacking, err)
	}
	s := &shell{t: t, dir: dir, in: in, responses: make(chan string)}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		for range s.responses { // drain the channel until it is closed
		}
		_ = cmd.Wait()
	})
	go func() {
		defer close(s.responses)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			s.responses <- lines.Text()
		}
	}()
	if <-s.responses != "ready" {
		_ = cmd.Wait()
		testutil.Missing(t, lacking, &why)
	}
	return s
}

// run executes a command and returns its output and exit status.
func (s *shell) run(command string) (printed string, status int) {
	s.t.Helper()
	output, status, _ := s.source(command)
	return waitNotice.ReplaceAllString(strings.ReplaceAll(s.read(output), "\r\n", "\n"), ""), status
}

// waitNotice matches the line that dc_admin prints when a command is slow. Whether it appears depends on the machine.
var waitNotice = regexp.MustCompile(`(?m)^dc_admin: still running after .*\n`)

// source makes the shell execute script. It returns the path of the output file, the exit status, and the PID of the
// latest background process.
func (s *shell) source(script string) (output string, status, background int) {
	s.t.Helper()
	s.steps++
	file := filepath.Join(s.dir, fmt.Sprint(s.steps))
	testutil.OK(s.t, os.WriteFile(file, []byte(script+"\n"), 0o600))
	if _, err := fmt.Fprintln(s.in, file); err != nil {
		s.t.Fatal(err)
	}
	select {
	case answer := <-s.responses:
		if n, _ := fmt.Sscan(answer, &status, &background); n == 0 {
			s.t.Fatalf("the shell exited while running %s", script)
		}
	case <-time.After(commandTimeout):
		s.t.Fatalf("command timed out after %v: %s\n%s", commandTimeout, script, s.read(file+".out"))
	}
	return file + ".out", status, background
}

func (s *shell) read(file string) string {
	s.t.Helper()
	b, err := os.ReadFile(file)
	testutil.OK(s.t, err)
	return string(b)
}

// pollUntil calls f repeatedly until it returns true, and reports whether that happened before the timeout.
func pollUntil(f func() bool) bool {
	for deadline := time.Now().Add(testutil.Timeout); !f(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

var (
	// isDaemon matches commands that start a long-running process. It does not match if the first flag is -check,
	// because the program then only validates its configuration.
	isDaemon = regexp.MustCompile(`^(?:bin/)?dc_(?:server|client|snoop) (?:[^-]|-[^c]|-c[^h])|^make cluster$|^php -S `)
	// isUp matches a log line that shows that a daemon has started or has logged a warning.
	isUp = regexp.MustCompile(`level=WARN|msg=(?:started|ready)\n|Ctrl-C stops|Development Server .* started`)
)

// start runs a daemon in the background, and waits until it has started, logged a warning, or exited.
func (s *shell) start(command string) {
	s.t.Helper()
	d := &daemon{command: command, log: filepath.Join(s.dir, fmt.Sprintf("%d.log", s.steps+1))}
	testutil.OK(s.t, os.WriteFile(d.log, nil, 0o600))
	_, _, d.pid = s.source(fmt.Sprintf("LOG=%[2]s; ( exec %[1]s\n) >$LOG 2>&1 &", command, d.log))
	s.daemons = append(s.daemons, d)
	if !pollUntil(func() bool { return isUp.MatchString(s.read(d.log)) || s.hasExited(d) }) {
		s.t.Fatalf("daemon did not start within %v: %s\n%s", testutil.Timeout, command, s.read(d.log))
	}
}

// hasExited reports whether daemon d has exited, and if so records its exit status in d.
func (s *shell) hasExited(d *daemon) bool {
	s.t.Helper()
	if !d.exited {
		if _, status := s.run(fmt.Sprint("kill -0 ", d.pid)); status != 0 {
			_, d.status = s.run(fmt.Sprint("wait ", d.pid))
			d.exited = true
		}
	}
	return d.exited
}

// signal stops, kills or restarts a daemon, depending on whether verb is "stop", "crash" or "again". It picks the most
// recently started daemon that has the given word in its command line.
func (s *shell) signal(verb, word string) {
	s.t.Helper()
	var d *daemon
	for _, d = range slices.Backward(s.daemons) {
		if slices.Contains(strings.Fields(d.command), word) {
			break
		}
		d = nil
	}
	if d == nil {
		s.t.Fatalf("%s: no daemon was started with %s", verb, word)
	}
	switch verb {
	case "again":
		if !pollUntil(func() bool { return s.hasExited(d) }) {
			s.t.Fatalf("again %s: the daemon is still running", word)
		}
		s.start(d.command)
	case "crash":
		s.run(fmt.Sprintf("kill -9 %d; wait %[1]d", d.pid))
		d.exited, d.exitHandled = true, true
	default:
		_, d.status = s.run(fmt.Sprintf("kill %d; wait %[1]d", d.pid))
		d.exited = true
	}
}
