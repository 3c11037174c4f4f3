package daemon

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

// runInBubble runs the test daemon in the caller's bubble, until it waits or has exited. It returns the daemon's log,
// and a function that stops the daemon, like SIGTERM, and returns its error.
func runInBubble(t *testing.T, args ...string) (log *testutil.Buffer, stop func() error) {
	ctx, cancel := context.WithCancel(t.Context())
	log, ended := new(testutil.Buffer), make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- runTestDaemon(ctx, args, io.Discard, log)
	}()
	stop = func() error {
		cancel()
		return <-ended
	}
	t.Cleanup(func() { stop() })
	synctest.Wait()
	return log, stop
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	testutil.OK(t, err)
	return string(text)
}

func TestWhichSignalsStop(t *testing.T) {
	for _, c := range []struct {
		signal syscall.Signal
		flags  string
		stops  bool
	}{
		{syscall.SIGUSR1, "-killable", true},
		{syscall.SIGUSR2, "-killable", true},
		{syscall.SIGPIPE, "-killable", false},
		{syscall.SIGUSR1, "", false},
		{syscall.SIGUSR2, "", false},
		{syscall.SIGHUP, "", !hangupIgnored},
		{syscall.SIGHUP, "-reload DIR/reloaded", false},
		{syscall.SIGHUP, "-log-file DIR/log", false},
	} {
		testutil.RunBubble(t, c.signal.String()+" "+c.flags, func(t *testing.T) {
			dir := testutil.ShortDir(t)
			flags := c.flags + " -pidfile DIR/pid -listen UNIX:DIR/socket"
			log, _ := runInBubble(t, strings.Fields(strings.ReplaceAll(flags, "DIR", dir))...)
			testutil.Signal(t, c.signal)
			synctest.Wait()
			if exists(dir+"/pid") == c.stops || exists(dir+"/socket") == c.stops {
				t.Errorf("want the daemon to stop: %t; its log is\n%s", c.stops, log)
			}
			if want := strings.HasPrefix(c.flags, "-reload"); exists(dir+"/reloaded") != want {
				t.Errorf("want a reload: %t", want)
			}
		})
	}
}

func TestHangupReopensTheLogFile(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		log := filepath.Join(t.TempDir(), "log")
		_, stop := runInBubble(t, "-log-file", log)
		testutil.OK(t, os.Rename(log, log+".1"))
		testutil.Signal(t, syscall.SIGHUP)
		synctest.Wait()
		testutil.OK(t, stop())
		before, after := readText(t, log+".1"), readText(t, log)
		if !strings.Contains(before, "msg=ready") || strings.Contains(before, "msg=stopped") ||
			!strings.Contains(after, "msg=stopped") {
			t.Errorf("the old file holds %q, and the new file %q", before, after)
		}
	})
}

func TestAwaitLogsItsReasonOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		key := filepath.Join(t.TempDir(), "key")
		log, _ := runInBubble(t, "-await", key)
		synctest.Sleep(time.Minute)
		if got := log.String(); strings.Count(got, "waiting for a file") != 1 || strings.Contains(got, "msg=ready") {
			t.Errorf("without the file, the log is\n%s", got)
		}
		testutil.OK(t, os.WriteFile(key, nil, 0o600))
		synctest.Sleep(awaitInterval)
		if !strings.Contains(log.String(), "msg=ready") {
			t.Errorf("with the file, the log is\n%s", log)
		}
	})
}

// TestFailedStarts checks the errors of a second daemon, which must leave the first daemon's files alone.
func TestFailedStarts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		runInBubble(t, "-pidfile", dir+"/pid", "-listen", "UNIX:"+dir+"/socket")
		for _, c := range []struct {
			flags  string
			status int
			want   string
		}{
			{"-pidfile DIR/pid", 1, "is held by process " + strconv.Itoa(os.Getpid())},
			{"-listen UNIX:DIR/socket -sockperms 600 -log-file DIR/log", 1, "another process listens there"},
			{"-sockperms 888", 2, "-sockperms takes permissions in octal"},
			{"-user no-such-user", 2, `there is no user "no-such-user"`},
			{"-user 4000000", 2, "use UID:GROUP"},
			{"-user root:no-such-group", 2, `there is no group "no-such-group"`},
			{"-sockowner no-such-user", 2, `there is no user "no-such-user"`},
			{"-sockgroup no-such-group", 2, `there is no group "no-such-group"`},
		} {
			_, stop := runInBubble(t, strings.Fields(strings.ReplaceAll(c.flags, "DIR", dir))...)
			var said strings.Builder
			if status := config.Exit("testd", stop(), &said); status != c.status ||
				!strings.Contains(said.String(), c.want) {
				t.Errorf("%s: got status %d and %q, want %d and %q", c.flags, status, &said, c.status, c.want)
			}
		}
		if log := readText(t, dir+"/log"); strings.Count(log, "another process listens there") != 1 {
			t.Errorf("the log file holds %q, want the error once", log)
		}
		if !exists(dir+"/pid") || !exists(dir+"/socket") {
			t.Error("a file of the first daemon was removed")
		}
	})
}

func TestSuspiciousSettingsAreLoggedOnce(t *testing.T) {
	t.Setenv("TESTD_SOCKPERM", "660")
	for flags, want := range map[string]string{
		"-sockperms 440 -listen UNIX:DIR/s":                         "the socket's group cannot connect",
		"-sockperms 660 -listen IP:127.0.0.1:0 -private UNIX:DIR/s": `has no effect" flags=-sockperms`,
		"-dir DIR/own": "variable=TESTD_SOCKPERM",
	} {
		testutil.SerialBubble(t, func(t *testing.T) {
			log, _ := runInBubble(t, strings.Fields(strings.ReplaceAll(flags, "DIR", testutil.ShortDir(t)))...)
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("%s: want %q exactly once in the log:\n%s", flags, want, log)
			}
		})
	}
}
