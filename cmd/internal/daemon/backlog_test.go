package daemon

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A blockingWriter is a writer whose Write blocks until the channel in the field open is closed.
type blockingWriter struct {
	open chan struct{}
	mu   sync.Mutex
	text strings.Builder
}

func (g *blockingWriter) Write(b []byte) (int, error) {
	<-g.open
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.text.Write(b)
}

func (g *blockingWriter) String() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.text.String()
}

func testLog(t *testing.T, w io.Writer) *slog.Logger {
	t.Helper()
	realclock.Check(t) // A logger waits for its output only for a while.
	set := config.New("testd", "")
	o := Flags(set)
	if _, err := set.Parse(nil, nil); err != nil {
		t.Fatal(err)
	}
	out, err := o.openLog("testd", w, nil)
	testutil.OK(t, err)
	return out.logger()
}

// TestStuckLog checks that logging does not block when the output does, and that the queued lines, up to a size limit,
// are written once the output recovers.
func TestStuckLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &blockingWriter{open: make(chan struct{})}
		log := testLog(t, g)
		const many = 2 * maxBacklog / 1000
		for i := range many {
			log.Info("line", "n", i, "pad", strings.Repeat("x", 1000))
		}
		close(g.open)
		synctest.Wait()
		got := strings.Count(g.String(), "msg=line ")
		if got < many/4 || got > many*3/4 {
			t.Errorf("%d lines of %d were kept, want about half", got, many)
		}
		lines := strings.Split(strings.TrimSpace(g.String()), "\n")
		if last := lines[len(lines)-1]; !strings.Contains(last, "log lines were dropped") {
			t.Errorf("the last line is %q", last)
		}
		log.Info("after")
		if !strings.Contains(g.String(), "msg=after") {
			t.Error("a line was not written by the time the log call returned")
		}
	})
}

// TestLastLines checks that an exiting process waits for an output that is slow, but not for an output that stays
// blocked.
func TestLastLines(t *testing.T) {
	logAndClose := func(out output) {
		out.logger().Error("the cause")
		out.logger().Error("the remedy")
		out.Close()
	}
	logging := config.New("testd", "").Logging()
	for name, exit := range map[string]func(w io.Writer){
		"the error": func(w io.Writer) {
			reportExit("testd", config.Hint(errors.New("the cause"), "the remedy"), w)
		},
		"standard error": func(w io.Writer) { logAndClose(newStream(w, logging)) },
		"syslog":         func(w io.Writer) { logAndClose(newSyslogStream(&errorSyslog{w: w}, logging)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := &blockingWriter{open: make(chan struct{})}
				time.AfterFunc(time.Second, func() { close(slow.open) })
				exit(slow)
				if got := slow.String(); !strings.Contains(got, "the cause") || !strings.Contains(got, "the remedy") {
					t.Errorf("at the exit, the slow output has %q", got)
				}
				<-slow.open // The queue's goroutine must end before the test does.

				blocked := &blockingWriter{open: make(chan struct{})}
				testutil.Returns(t, "the exit with a blocked output", func() { exit(blocked) })
				close(blocked.open)
			})
		})
	}
}

// An errorSyslog writes the messages of the severity "err" to w.
type errorSyslog struct {
	fakeSyslog
	w io.Writer
}

func (s *errorSyslog) Err(message string) error {
	_, err := io.WriteString(s.w, message)
	return err
}
