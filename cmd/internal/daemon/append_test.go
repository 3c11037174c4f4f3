package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLogPipeWithoutAReader checks that opening a named pipe with no reader fails instead of blocking. A daemon blocked
// in open would not respond to a stop signal.
func TestLogPipeWithoutAReader(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	testutil.OK(t, unix.Mkfifo(path, 0o600))
	if _, err := openToAppend(path, 0o640, true); !errors.Is(err, errNoReader) {
		t.Errorf("opening a pipe with no reader: got %v, want errNoReader", err)
	}
	r, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	testutil.OK(t, err)
	defer r.Close()
	w, err := openToAppend(path, 0o640, true)
	testutil.OK(t, err)
	defer w.Close()
	if flags, err := unix.FcntlInt(w.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_NONBLOCK != 0 {
		t.Errorf("the pipe is still non-blocking (fcntl error: %v)", err)
	}
}

// TestLogLinks checks that root follows a symbolic link to the log file only if no other user could have created the
// link.
func TestLogLinks(t *testing.T) {
	needRoot(t)
	for _, try := range []struct {
		who     string
		owner   int // UID of the directory's owner
		perms   os.FileMode
		linker  int
		follows bool
	}{
		{"root's link in root's directory", 0, 0o755, 0, true},
		{"the user's directory", 65534, 0o755, 0, false},
		{"a directory that all may write to", 0, 0o777, 0, false},
		{"the user's link", 0, 0o755, 65534, false},
	} {
		dir := t.TempDir()
		log, target := filepath.Join(dir, "log"), filepath.Join(t.TempDir(), "target")
		err := errors.Join(os.Symlink(target, log), os.Lchown(log, try.linker, -1), os.Chown(dir, try.owner, -1),
			os.Chmod(dir, try.perms))
		testutil.OK(t, err)
		f, err := openToAppend(log, 0o640, false)
		if (err == nil) != try.follows || err != nil && !strings.Contains(err.Error(), "symbolic link") {
			t.Errorf("%s: %v", try.who, err)
		}
		if _, there := os.Stat(target); (there == nil) != try.follows {
			t.Errorf("%s: the target: %v", try.who, there)
		}
		if f != nil {
			f.Close()
		}
		again, err := openToAppend(log, 0o640, true)
		if err != nil {
			t.Errorf("%s: link not followed with followLinks set: %v", try.who, err)
			continue
		}
		again.Close()
	}
}

// TestStartupErrorIsLogged checks that a startup error is written to the log file as well as to standard error, which
// the operator may not see.
func TestStartupErrorIsLogged(t *testing.T) {
	testutil.Large(t)
	for _, more := range [][]string{nil, {"-daemon"}} {
		dir := testutil.ShortDir(t)
		taken := filepath.Join(dir, "taken")
		testutil.OK(t, os.WriteFile(taken, nil, 0o600))
		out, err := testd(t, dir, append(more, "-log-file", "log", "-listen", "UNIX:"+taken)...).CombinedOutput()
		if exitCode(err) != 1 || !strings.Contains(string(out), "address already in use") {
			t.Errorf("%v: exit status %d, output %q", more, exitCode(err), out)
		}
		if b, _ := os.ReadFile(filepath.Join(dir, "log")); strings.Count(string(b), "address already in use") != 1 {
			t.Errorf("%v: the log file holds %q", more, b)
		}
	}
}

// A stuckOutput is a log output that simulates a hung disk. Its reopen method blocks until the channel named release is
// closed.
type stuckOutput struct {
	stream
	entered, release chan struct{}
}

func (s stuckOutput) reopen() error {
	close(s.entered)
	<-s.release
	return nil
}

func TestExitsWhileLogReopenHangs(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		out := stuckOutput{entered: make(chan struct{}), release: make(chan struct{})}
		defer close(out.release)
		_, done := (&Options{logFile: "log"}).signals(t.Context(), &Process{Log: testLog(t, new(strings.Builder)),
			output: out})
		testutil.Signal(t, syscall.SIGHUP)
		<-out.entered
		done()
	})
}

// A fullDisk is a writer that fails with ENOSPC while its field full is true.
type fullDisk struct {
	strings.Builder
	full bool
}

func (f *fullDisk) Write(b []byte) (int, error) {
	if f.full {
		return 0, syscall.ENOSPC
	}
	return f.Builder.Write(b)
}

func TestLogOnAFullDisk(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		disk := &fullDisk{full: true}
		log := testLog(t, disk)
		for n := range 3 {
			log.Info("line", "n", n)
		}
		disk.full = false
		log.Info("after")
		log.Info("at last")
		if got := disk.String(); strings.Count(got, "were dropped") != 1 || !strings.Contains(got, "lines=3") ||
			!strings.Contains(got, "msg=after") {
			t.Errorf("got %s", got)
		}
	})
}
