package daemon

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSignals(t *testing.T) {
	testutil.Large(t)
	nohup := hangupIgnored // If this test process ignores SIGHUP, the daemons that it starts ignore it too.
	for _, c := range []struct {
		name  string
		nohup bool
		args  []string
		sig   syscall.Signal
		stops bool
	}{
		{"TERM", false, nil, syscall.SIGTERM, true},
		{"INT", false, nil, syscall.SIGINT, true},
		{"USR1 killable", false, []string{"-killable"}, syscall.SIGUSR1, true},
		{"USR2 killable", false, []string{"-killable"}, syscall.SIGUSR2, true},
		{"HUP in the foreground", false, nil, syscall.SIGHUP, !nohup},
		{"HUP under nohup", true, nil, syscall.SIGHUP, false},
		{"HUP under systemd", false, nil, syscall.SIGHUP, false},
		{"HUP with files to read again", false, []string{"-reload", "again"}, syscall.SIGHUP, false},
		{"HUP with files to read again, under nohup", true, []string{"-reload", "again"}, syscall.SIGHUP, false},
		{"USR1", false, nil, syscall.SIGUSR1, false},
		{"USR2", false, nil, syscall.SIGUSR2, false},
		{"PIPE", false, []string{"-killable"}, syscall.SIGPIPE, false},
		{"HUP with a log file", false, []string{"-log-file", "log"}, syscall.SIGHUP, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := testutil.ShortDir(t)
			cmd := testd(t, dir, append(c.args, "-pidfile", "run.pid", "-listen", "UNIX:up.sock")...)
			if c.name == "HUP under systemd" {
				cmd.Env = append(cmd.Env, "NOTIFY_SOCKET=/nowhere")
			}
			if c.nohup {
				cmd.Args = append([]string{"sh", "-c", `trap "" HUP; exec "$0" "$@"`, cmd.Path}, cmd.Args[1:]...)
				cmd.Path = "/bin/sh"
			}
			startCommand(t, cmd)
			cmd.Process.Signal(c.sig)
			if !c.stops {
				// Pending signals are delivered in numeric order, not in the order sent, so wait until this signal has
				// been delivered before sending the next. Only Linux shows the pending signals.
				if runtime.GOOS == "linux" {
					testutil.Eventually(t, "the signal is delivered", func() bool {
						return strings.Trim(strings.Join(processStatus(t, cmd.Process.Pid)["ShdPnd"], ""), "0") == ""
					})
				}
				if pidOf(filepath.Join(dir, "up.sock")) != cmd.Process.Pid {
					t.Fatal("the daemon stopped responding")
				}
				if slices.Contains(c.args, "-reload") {
					testutil.Eventually(t, "the daemon reloads", func() bool {
						_, err := os.Stat(filepath.Join(dir, "again"))
						return err == nil
					})
				}
				cmd.Process.Signal(syscall.SIGTERM)
			}
			testutil.Ended(t, cmd.Process.Pid)
			if _, err := os.Lstat(filepath.Join(dir, "run.pid")); !os.IsNotExist(err) {
				t.Errorf("unclean shutdown, the PID file remains: %v", err)
			}
		})
	}
}

// TestHangupBeforeReady checks that a SIGHUP received during startup triggers the reload callback only after Ready.
func TestHangupBeforeReady(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		out := stuckOutput{entered: make(chan struct{}), release: make(chan struct{})}
		close(out.release)
		p := &Process{Log: testLog(t, new(strings.Builder)), output: out, ready: make(chan struct{})}
		reloads := make(chan struct{}, 1)
		p.OnHangup(func() { reloads <- struct{}{} })
		stopped, done := (&Options{logFile: "log"}).signals(t.Context(), p)
		defer done()
		testutil.Signal(t, syscall.SIGHUP)
		<-out.entered
		synctest.Wait()
		if len(reloads) > 0 || stopped.Err() != nil {
			t.Error("SIGHUP before Ready reloaded or stopped the service")
		}
		close(p.ready)
		<-reloads
	})
}

func TestLogFileIsReopened(t *testing.T) {
	testutil.Large(t)
	dir := testutil.ShortDir(t)
	log := filepath.Join(dir, "log")
	pid := startDetachedTestd(t, dir, "-log-file", "log")
	// Poll the log, because the -daemon command may return before the daemon logs this line.
	testutil.Eventually(t, "the daemon logs that it is ready", func() bool {
		b, err := os.ReadFile(log)
		return err == nil && strings.Contains(string(b), "msg=ready")
	})
	testutil.OK(t, os.Rename(log, log+".1"))
	syscall.Kill(pid, syscall.SIGHUP)
	// The new file exists before the daemon switches to it, so wait for its first line.
	testutil.Eventually(t, "the daemon logs to a new file", func() bool {
		b, err := os.ReadFile(log)
		return err == nil && strings.Contains(string(b), "received SIGHUP")
	})
	syscall.Kill(pid, syscall.SIGTERM)
	testutil.Ended(t, pid)
	before, _ := os.ReadFile(log + ".1")
	after, _ := os.ReadFile(log)
	if !strings.Contains(string(before), "msg=ready") || strings.Contains(string(before), "msg=stopped") {
		t.Errorf("the old file holds %q", before)
	}
	if !strings.Contains(string(after), "msg=stopped") {
		t.Errorf("the new file holds %q", after)
	}
}

type fakeSyslog struct{ bytes.Buffer }

func (f *fakeSyslog) Debug(s string) error   { f.WriteString("debug: " + s); return nil }
func (f *fakeSyslog) Info(s string) error    { f.WriteString("info: " + s); return nil }
func (f *fakeSyslog) Warning(s string) error { f.WriteString("warning: " + s); return nil }
func (f *fakeSyslog) Err(s string) error     { f.WriteString("err: " + s); return nil }

func TestSyslogHasTheLevelsAndNoTime(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var f fakeSyslog
		set := config.New("testd", "")
		logging := set.Logging()
		if _, err := set.Parse([]string{"-log-level", "debug"}, nil); err != nil {
			t.Fatal(err)
		}
		log := newSyslogStream(&f, logging).logger().With("node", "n1").WithGroup("g")
		log.Debug("a", "k", 1)
		log.Info("b")
		log.Warn("c")
		log.Log(t.Context(), slog.LevelError+4, "d")
		want := "debug: level=DEBUG msg=a node=n1 g.k=1\n" +
			"info: level=INFO msg=b node=n1\n" +
			"warning: level=WARN msg=c node=n1\n" +
			"err: level=ERROR+4 msg=d node=n1\n"
		if f.String() != want {
			t.Errorf("syslog received\n%s, want\n%s", f.String(), want)
		}
	})
}

// TestSignalSentTwice checks that a stop signal repeated immediately, as timeout(1) does, still leads to a clean
// shutdown.
func TestSignalSentTwice(t *testing.T) {
	testutil.Large(t)
	for range 10 {
		dir := testutil.ShortDir(t)
		cmd := startTestd(t, dir, "-pidfile", "run.pid")
		for range 200 {
			cmd.Process.Signal(syscall.SIGINT)
		}
		testutil.Ended(t, cmd.Process.Pid)
		if _, err := os.Lstat(filepath.Join(dir, "run.pid")); !os.IsNotExist(err) {
			t.Fatalf("unclean shutdown, the PID file remains: %v", err)
		}
	}
}
