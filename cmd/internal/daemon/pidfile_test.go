package daemon

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPIDFileOfARunningProcessIsAnError checks that a daemon refuses to start if another process has locked its PID
// file, and leaves the file unchanged.
func TestPIDFileOfARunningProcessIsAnError(t *testing.T) {
	testutil.Large(t)
	path := filepath.Join(t.TempDir(), "run.pid")
	held, err := takePIDFile(path)
	testutil.OK(t, err)
	defer held.remove()
	dir := testutil.ShortDir(t)
	text := strconv.Itoa(os.Getpid())
	for _, how := range [][]string{nil, {"-daemon"}} {
		out, err := testd(t, dir, append(how, "-pidfile", path, "-listen", "UNIX:up.sock")...).CombinedOutput()
		if exitCode(err) != 1 || !strings.Contains(string(out), "is held by process "+text+", which is running") {
			t.Errorf("with %v: exit status %d, output %q", how, exitCode(err), out)
		}
	}
	if b, _ := os.ReadFile(path); string(b) != text+"\n" {
		t.Errorf("the other process's file now holds %q", b)
	}
}

func TestStalePIDFileIsReplaced(t *testing.T) {
	const ended = "99999999"            // No system has process IDs this high.
	other := strconv.Itoa(os.Getppid()) // a running process that does not hold the lock
	for _, text := range []string{ended, other, "", "\n"} {
		path := filepath.Join(t.TempDir(), "run.pid")
		testutil.OK(t, os.WriteFile(path, []byte(text), 0o600))
		p, err := takePIDFile(path)
		if err != nil {
			t.Errorf("over %q: %v", text, err)
			continue
		}
		if b, _ := os.ReadFile(path); string(b) != strconv.Itoa(os.Getpid())+"\n" {
			t.Errorf("it holds %q", b)
		}
		if err := p.remove(); err != nil {
			t.Error(err)
		}
		if left, _ := filepath.Glob(filepath.Dir(path) + "/.*"); len(left) > 0 {
			t.Errorf("%v is left", left)
		}
	}
}

func TestPIDFileDoesNotReplaceOtherFiles(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "precious")
	testutil.OK(t, os.WriteFile(precious, []byte("a letter\n"), 0o644))
	link := filepath.Join(dir, "link")
	testutil.OK(t, os.Symlink(precious, link))
	for path, want := range map[string]string{precious: "holds no process id", link: "symbolic link",
		dir: "not a file"} {
		if _, err := takePIDFile(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", path, err, want)
		}
	}
	if b, _ := os.ReadFile(precious); string(b) != "a letter\n" {
		t.Errorf("the file now holds %q", b)
	}
}

// TestPIDFileHasOneHolder checks that exactly one of several concurrent attempts acquires a missing or stale PID file.
func TestPIDFileHasOneHolder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, before := range []string{"", "stale"} {
			path := filepath.Join(t.TempDir(), "run.pid")
			if before != "" {
				testutil.OK(t, os.WriteFile(path, nil, 0o644))
			}
			var wg sync.WaitGroup
			var mu sync.Mutex
			var held []*pidFile
			for range 8 {
				wg.Go(func() {
					if p, err := takePIDFile(path); err == nil {
						mu.Lock()
						held = append(held, p)
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			if len(held) != 1 {
				t.Errorf("got %d holders of the PID file, want 1", len(held))
			}
			for _, p := range held {
				p.remove()
			}
		}
	})
}

func TestPIDFileOfAnotherIsNotRemoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "run.pid")
	p, err := takePIDFile(path)
	testutil.OK(t, err)
	os.Remove(path)
	testutil.OK(t, os.WriteFile(path, []byte("1\n"), 0o644))
	testutil.OK(t, p.remove())
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
}
