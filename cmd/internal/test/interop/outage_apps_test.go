package interop

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// An appServer is a server to which the applications of TestOutages connect.
type appServer struct {
	name, address string
	onlyLogged    bool // whether a failure of an application is only logged, and does not fail the test
}

// An appRun is a running application of TestOutages. It records which of the numbered jobs or messages the application
// has sent and received.
type appRun struct {
	app     outageApp
	server  appServer
	stdin   io.Writer
	stderr  testutil.Buffer
	exited  chan struct{}
	results []string // one table cell per outage
	broken  bool     // whether the application has exited or stopped receiving

	mu                     sync.Mutex
	first, next            int // the numbers from first up to next have been sent since the last check
	accepted, failed, done map[int]bool
}

// startApp runs a on the database db of s.
func startApp(t *testing.T, a outageApp, s appServer, db int) *appRun {
	return startAppWith(t, a, s, port(s.address), strconv.Itoa(db))
}

// startAppWith runs a with the given arguments. The application and its child processes are killed when the test ends.
func startAppWith(t *testing.T, a outageApp, s appServer, args ...string) *appRun {
	r := &appRun{app: a, server: s, exited: make(chan struct{}), accepted: map[int]bool{}, failed: map[int]bool{},
		done: map[int]bool{}}
	// The pipe is the test's own, so that the exit of the script is noticed while its child processes hold the pipe.
	output, scriptsEnd, err := os.Pipe()
	testutil.OK(t, err)
	defer scriptsEnd.Close()
	cmd := a.cmd(t.Context(), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Stdout, cmd.Stderr = scriptsEnd, scriptsEnd
	r.stdin, err = cmd.StdinPipe()
	testutil.OK(t, err)
	testutil.OK(t, cmd.Start())
	go r.readOutput(output)
	go func() {
		_ = cmd.Wait() // Any exit is a failure, which check reports.
		close(r.exited)
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-r.exited
	})
	return r
}

// readOutput records the events that the application prints, and keeps its other output in r.stderr.
func (r *appRun) readOutput(output io.ReadCloser) {
	defer output.Close()
	events := map[string]map[int]bool{"accepted": r.accepted, "failed": r.failed, "done": r.done}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		event, n := "", 0
		if _, err := fmt.Sscan(lines.Text(), &event, &n); err != nil || events[event] == nil {
			fmt.Fprintln(&r.stderr, lines.Text())
			continue
		}
		r.mu.Lock()
		events[event][n] = true
		r.mu.Unlock()
	}
}

// send gives the application its next number, and returns that number.
func (r *appRun) send() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, _ = fmt.Fprintln(r.stdin, r.next) // If the application has exited, check reports that.
	r.next++
	return r.next - 1
}

// count returns how many of the numbers from r.first up to end have failed, have been accepted but not received, and
// are still being sent.
func (r *appRun) count(end int) (failed, lost, pending int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n := r.first; n < end; n++ {
		switch {
		case r.failed[n]:
			failed++
		case !r.accepted[n]:
			pending++
		case !r.done[n]:
			lost++
		}
	}
	return failed, lost, pending
}

// await polls ok until it returns true, the application exits, or the test's timeout expires. It returns ok's result.
func (r *appRun) await(ok func() bool) bool {
	for timeout := time.After(testutil.Timeout); !ok(); {
		select {
		case <-r.exited:
			return false
		case <-timeout:
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
	return true
}

// receivesAgain sends numbers until one of them is received, and reports whether that happened. A job queue gets
// another number only if it has failed to send the last one.
func (r *appRun) receivesAgain() bool {
	from, sentAt := r.send(), time.Now()
	return r.await(func() bool {
		r.mu.Lock()
		last, received := r.next-1, false
		for n := from; n <= last; n++ {
			received = received || r.done[n]
		}
		again := r.failed[last] || r.accepted[last] && !r.app.queue
		r.mu.Unlock()
		if again && !received && time.Since(sentAt) > loadInterval {
			r.send()
			sentAt = time.Now()
		}
		return received
	})
}

// awaitIdle waits until the application's worker is blocked in the command that waits for a job.
func (r *appRun) awaitIdle() {
	if r.app.idleIn != "" && !r.broken {
		r.await(func() bool { // If the worker is never idle, the next check reports the consequences.
			return strings.Contains(redisCommand(r.server.address, "CLIENT", "LIST"), "cmd="+r.app.idleIn)
		})
	}
}

// check waits until the application works again after the named event, and records which of the numbers since the last
// check were sent and received. connects is true if the application has had to connect again, which may have made its
// sender fail. gap is true if the server may have lost messages, and has told the subscriber by disconnecting it.
func (r *appRun) check(t *testing.T, event string, connects, gap bool) {
	sent, gap := r.next, gap && !r.app.queue
	result, good := "-", true
	if !r.broken {
		r.broken = !r.receivesAgain()
		if r.app.queue {
			sent = r.next
		}
		r.await(func() bool {
			_, lost, pending := r.count(sent)
			return r.broken || pending == 0 && (lost == 0 || gap)
		})
		failed, lost, pending := r.count(sent)
		if result = "works"; !connects {
			result = fmt.Sprintf("%d sent, %d failed, %d lost", sent-r.first, failed+pending, lost)
		}
		select {
		case <-r.exited:
			result, r.broken = "exits", true
		default:
			if r.broken {
				result = fmt.Sprintf("stops receiving (%d unsent, %d lost)", pending, lost)
			}
		}
		good = !r.broken && pending == 0 && (lost == 0 || gap) &&
			(failed == 0 || connects || r.app.timesOut)
	}
	if r.first = r.next; event != "start" {
		r.results = append(r.results, fmt.Sprintf("%-34s", result))
	}
	if log := r.stderr.String(); !good && !r.server.onlyLogged {
		t.Errorf("%s (%s), after %s: %s\n%s\nclients:\n%s", r.app.name, r.server.name, event, result,
			log[max(0, len(log)-4000):], redisCommand(r.server.address, "CLIENT", "LIST"))
	}
}
