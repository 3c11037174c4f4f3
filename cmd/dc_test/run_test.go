package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// A slowListener accepts connections on which each write takes 10 ms. A bubble's clock would otherwise stand
// still during a benchmark.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slowConn{nc}, nil
}

type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return c.Conn.Write(b)
}

// serve runs a server for store on a Unix socket until the test ends, and returns its address.
func serve(t *testing.T, store store.Store) (address string) {
	t.Helper()
	s, err := server.New(server.Config{Store: store, Limits: server.Limits{RequestTimeout: testutil.Timeout}})
	testutil.OK(t, err)
	l := testutil.Listen(t, "unix")
	testutil.Serve(t, slowListener{l}, s)
	return testutil.At(t, l).String()
}

// dcTest runs dc_test in-process with args, and returns its exit status and output.
func dcTest(ctx context.Context, args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	err := run(ctx, args, &out, &errs)
	return config.Exit(program, err, &errs), out.String(), errs.String()
}

func newMemory(t *testing.T) *store.Memory {
	m := store.NewMemory(0)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

func TestCheck(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		address := serve(t, newMemory(t))
		for _, more := range []string{"", "-persistent -workers 3 -progress 100",
			"-state -progress 100 -datamax 100000"} {
			status, out, errs := dcTest(t.Context(), append(strings.Fields(more), "-connect", address,
				"-ops", "500")...)
			if status != 0 || !strings.Contains(out, "500 operations in") ||
				!strings.HasSuffix(out, "all responses were correct\n") {
				t.Errorf("%q: status %d\n%s%s", more, status, out, errs)
			}
			if n := strings.Count(out, " operations, "); more != "" && n != 5 {
				t.Errorf("%d lines of progress, want 5\n%s", n, out)
			}
		}
		status, out, _ := dcTest(t.Context(), "-connect", address, "-sessions", "5")
		if status != 0 || !strings.Contains(out, "250 operations in") {
			t.Errorf("the default number of operations: status %d\n%s", status, out)
		}
	})
}

func TestEveryServerIsTestedOrNamed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		up := serve(t, newMemory(t))
		down := "UNIX:" + filepath.Join(t.TempDir(), "down")
		other := serve(t, newMemory(t))
		for _, test := range []struct {
			second, flags string
			status        int
			want          string
		}{
			{down, "", 1, down},
			{down, "-persistent", 1, down},
			{down, "-workers 1", 0, "-workers 1 is too low to test " + down},
			{other, "-ops 1", 0, "-ops 1 is too low to test " + other},
			{down, "-bench -sessions 5 -duration 50ms", 0, "warning: cannot connect to " + down},
			{other, "-ops 2", 0, ""},
			{up, "-ops 2 -workers 1", 0, ""},
		} {
			status, _, errs := dcTest(t.Context(), append(strings.Fields(test.flags),
				"-connect", up+","+test.second)...)
			if status != test.status || !strings.Contains(errs, test.want) || test.want == "" && errs != "" {
				t.Errorf("%q: got status %d and %q, want %d and %q", test.flags, status, errs, test.status, test.want)
			}
		}
	})
}

func TestFirstOperationsAreReserved(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		hangsUp := testutil.Listen(t, "unix")
		go func() {
			for {
				c, err := hangsUp.Accept()
				if err != nil {
					return
				}
				c.Close()
			}
		}()
		// The single operation belongs to the first server, however many workers compete for it.
		servers := testutil.At(t, hangsUp).String() + strings.Repeat(","+serve(t, newMemory(t)), 20)
		if status, out, _ := dcTest(t.Context(), "-connect", servers, "-ops", "1"); status != 1 {
			t.Errorf("status %d\n%s", status, out)
		}
	})
}

// A forgetfulStore acknowledges every Add without storing the session.
type forgetfulStore struct{ *store.Memory }

func (forgetfulStore) Add(context.Context, []byte, []byte, time.Duration) error { return nil }

func TestWrongServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		status, _, errs := dcTest(t.Context(), "-connect", serve(t, forgetfulStore{newMemory(t)}))
		if status != 1 || !strings.Contains(errs, "wrong answer at operation") || !strings.Contains(errs, "expected:") {
			t.Errorf("unexpected result: status %d\n%s", status, errs)
		}
	})
}

func TestBench(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		address := serve(t, newMemory(t))
		status, out, errs := dcTest(t.Context(), "-bench", "-connect", address+","+address, "-workers", "2",
			"-pipeline", "3", "-duration", "150ms", "-sessions", "20", "-size", "10-100")
		if status != 0 || !strings.Contains(out, "no errors") || !strings.Contains(out, "p99.9") {
			t.Errorf("unexpected result: status %d\n%s%s", status, out, errs)
		}
		if errs != "preloading 20 sessions\n" {
			t.Errorf("got stderr %q, want only the preloading message", errs)
		}
		status, out, errs = dcTest(t.Context(), "-bench", "-connect", address, "-duration", "150ms", "-sessions", "20",
			"-mix", "load=70,store=25,erase=5", "-size", "1-40000", "-workers", "2")
		if status != 0 || !strings.Contains(out, "no errors") || errs != "preloading 20 records\n" {
			t.Errorf("unexpected result: status %d\n%s%s", status, out, errs)
		}
		status, out, _ = dcTest(t.Context(), "-bench", "-connect", address, "-duration", "150ms", "-mix", "add=1",
			"-json")
		var r loadtest.Result
		if err := json.Unmarshal([]byte(out), &r); err != nil || status != 0 || r.Total.Good == 0 ||
			len(r.Series) == 0 ||
			r.Persistent {
			t.Errorf("unexpected result: status %d, %v\n%s", status, err, out)
		}
	})
}

// A timeoutRecorder is a store that records the longest and the shortest timeout passed to Add.
type timeoutRecorder struct {
	*store.Memory
	mu                sync.Mutex
	longest, shortest time.Duration
}

func (n *timeoutRecorder) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	n.mu.Lock()
	n.longest = max(n.longest, timeout)
	if n.shortest == 0 || timeout < n.shortest {
		n.shortest = timeout
	}
	n.mu.Unlock()
	return n.Memory.Add(ctx, id, data, timeout)
}

// TestBenchTimeout checks the expiry of the sessions that a benchmark preloads. They must use -timeout if it is given,
// and otherwise outlive the benchmark.
func TestBenchTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, try := range []struct {
			args              []string
			shortest, longest time.Duration
		}{
			{[]string{"-timeout", "2"}, 2 * time.Second, 2 * time.Second},
			{[]string{"-timeout", "86400"}, 24 * time.Hour, 24 * time.Hour},
			{[]string{"-timeout", "0", "-mix", "get=1"}, time.Millisecond, time.Millisecond},
			{[]string{"-mix", "add=99,get=1"}, benchTimeout, benchTimeout + 150*time.Millisecond},
		} {
			n := &timeoutRecorder{Memory: newMemory(t)}
			args := []string{"-bench", "-connect", serve(t, n), "-duration", "150ms", "-sessions", "20",
				"-workers", "1",
				"-pipeline", "1"}
			status, out, errs := dcTest(t.Context(), append(args, try.args...)...)
			// Lock the store before reading its fields, because the server may still be executing a request.
			n.mu.Lock()
			if n.shortest != try.shortest || n.longest != try.longest {
				t.Errorf("%q: timeouts from %v to %v, want %v to %v (status %d)\n%s%s",
					try.args, n.shortest, n.longest, try.shortest, try.longest, status, out, errs)
			}
			n.mu.Unlock()
		}
	})
}

func TestBenchWithoutServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		status, out, errs := dcTest(t.Context(), "-bench", "-connect", "UNIX:/nobody/listens", "-duration", "50ms",
			"-mix", "add=1")
		if status != 1 || !strings.Contains(errs, "connect to UNIX:/nobody/listens") {
			t.Errorf("unexpected result: status %d\n%s%s", status, out, errs)
		}
	})
}

// TestReport checks that -report replaces the target of a symbolic link with a complete page that has the default
// permissions, and leaves no temporary file behind.
func TestReport(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		address, dir := serve(t, newMemory(t)), t.TempDir()
		path := filepath.Join(dir, "report.html")
		testutil.OK(t, os.WriteFile(path, []byte("an old one"), 0o600))
		link := filepath.Join(t.TempDir(), "link")
		testutil.OK(t, os.Symlink(path, link))
		status, out, errs := dcTest(t.Context(), "-bench", "-connect", address, "-duration", "150ms", "-mix", "add=1",
			"-report", link)
		if status != 0 || !strings.Contains(out, "no errors") {
			t.Errorf("unexpected result: status %d\n%s%s", status, out, errs)
		}
		page, err := os.ReadFile(path)
		if err != nil || !bytes.HasPrefix(page, []byte("<!DOCTYPE html>")) ||
			!bytes.HasSuffix(page, []byte("</html>\n")) {
			t.Errorf("the report is not a complete HTML page: error %v, %d bytes", err, len(page))
		}
		if info, err := os.Lstat(link); err != nil || info.Mode().Type() != os.ModeSymlink {
			t.Errorf("the symbolic link was replaced: mode %v, error %v", info.Mode(), err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o644&^umask() {
			t.Errorf("got mode %v, error %v; want 0644 less the umask", info.Mode(), err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("got %d files in the directory, error %v; want only the report", len(files), err)
		}
	})
}

func umask() os.FileMode {
	mask := syscall.Umask(0)
	syscall.Umask(mask)
	return os.FileMode(mask)
}

// TestReportThatCannotBeWritten checks that an unwritable -report path fails before the benchmark sends any request.
func TestReportThatCannotBeWritten(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := newMemory(t)
		address, dir := serve(t, m), t.TempDir()
		for path, says := range map[string]string{
			"/nobody/is/here.html":         "cannot create a file in /nobody/is: no such file or directory",
			dir:                            "not a regular file",
			"/dev/null":                    "not a regular file",
			filepath.Join("/dev/null/x"):   "not a directory",
			filepath.Join(dir, "\x00.htm"): "invalid argument",
		} {
			status, out, errs := dcTest(t.Context(), "-bench", "-connect", address, "-duration", "1h", "-mix", "add=1",
				"-report", path)
			if status != 1 || out != "" || !strings.HasPrefix(errs, "dc_test: -report: ") ||
				!strings.Contains(errs, says) {
				t.Errorf("%q: status %d, want %q\n%s%s", path, status, says, out, errs)
			}
		}
		if m.Len() > 0 {
			t.Errorf("%d sessions were added, want 0", m.Len())
		}
	})
}

// TestInterruptedBench checks that an interrupted benchmark still prints its results and writes its report.
func TestInterruptedBench(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := newMemory(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		path := filepath.Join(t.TempDir(), "report.html")
		address := serve(t, interruptingStore{m, cancel})
		status, out, errs := dcTest(ctx, "-bench", "-connect", address, "-duration", "1h", "-mix", "add=1",
			"-report", path)
		if _, err := os.Stat(path); err != nil || status != 130 || !strings.Contains(out, "no errors") ||
			errs != "dc_test: interrupted\n" {
			t.Errorf("unexpected result: status %d, %v\n%s%s", status, err, out, errs)
		}
	})
}

// An interruptingStore lets a test interrupt a benchmark at a known point. Once the store holds 100 sessions, every Add
// first runs the test's callback.
type interruptingStore struct {
	*store.Memory
	enough func()
}

func (i interruptingStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	if i.Len() >= 100 { // Compare with >=, because concurrent Adds may take the count past 100 in one step.
		i.enough()
	}
	return i.Memory.Add(ctx, id, data, timeout)
}

// TestRaisedTimeouts checks that dc_test suggests -mintimeout when a server keeps sessions longer than requested, and
// passes once the flag is given.
func TestRaisedTimeouts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		address := serve(t, minTimeoutStore{newMemory(t)})
		status, _, errs := dcTest(t.Context(), "-connect", address, "-timeout", "0", "-timevar", "0",
			"-sessions", "3000",
			"-ops", "10000000", "-persistent")
		if status != 1 || !strings.Contains(errs, "-mintimeout") {
			t.Errorf("unexpected result: status %d\n%s", status, errs)
		}
		status, out, errs := dcTest(t.Context(), "-connect", address, "-timeout", "0", "-timevar", "0", "-ops", "1000",
			"-mintimeout", "3600000")
		if status != 0 {
			t.Errorf("unexpected result: status %d\n%s%s", status, out, errs)
		}
	})
}

// A minTimeoutStore raises every session timeout to at least one hour.
type minTimeoutStore struct{ *store.Memory }

func (k minTimeoutStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	return k.Memory.Add(ctx, id, data, max(timeout, time.Hour))
}

func TestInterrupted(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		status, _, errs := dcTest(ctx, "-connect", serve(t, newMemory(t)))
		if status != 130 || errs != "dc_test: interrupted\n" {
			t.Errorf("unexpected result: status %d\n%s", status, errs)
		}
	})
}

func TestUsage(t *testing.T) {
	for _, flag := range []string{"-h", "-help", "-?"} {
		status, out, errs := dcTest(t.Context(), flag)
		if status != 0 || !strings.HasPrefix(out, "usage: dc_test -connect ADDR") || errs != "" {
			t.Errorf("%s: status %d\n%s%s", flag, status, out, errs)
		}
	}
}

// TestUsageErrors checks that invalid arguments cause exit status 2, with an error that names the flag and the values
// it accepts.
func TestUsageErrors(t *testing.T) {
	for args, says := range map[string]string{
		"":                                     "-connect takes an address",
		"-connect x":                           "-connect takes an address",
		"-connect IP:9001":                     "it names no host to connect to",
		"-sessions x":                          "-sessions takes a whole number",
		"-sessions 0":                          "-sessions takes a whole number from 1 to 100000000",
		"-workers 0":                           "-workers takes a whole number from 1 to 10000",
		"-datamin 0":                           "-datamin takes a whole number from 1 to 1048576",
		"-datamax 49":                          "-datamax must be at least -datamin (50), not 49",
		"-datamax 32729":                       "-datamax takes at most 32728 without -state",
		"-bench -size 32729":                   "-size takes at most 32728 with -mix add=10,get=90",
		"-bench -state":                        "-state cannot be used with -bench",
		"-timeout 604801":                      "-timeout takes a number of seconds from 0 to 604800",
		"-timeout soon":                        "-timeout takes a number of seconds",
		"-timeout 604800":                      "-timeout and -timevar together take at most 604800 seconds",
		"-mix add=1":                           "-mix requires -bench",
		"-report x":                            "-report requires -bench",
		"-mintimeout -1":                       "-mintimeout takes a number of milliseconds",
		"-bench -mintimeout 1":                 "-mintimeout cannot be used with -bench",
		"-bench -ops 1":                        "-ops cannot be used with -bench",
		"-bench -mix get=1,x=2":                "-mix takes operations with their weights",
		"-bench -size 9-8":                     "-size takes a number of bytes",
		"-bench -size 0":                       "-size takes a number of bytes",
		"-bench -pipeline 0":                   "-pipeline takes a whole number from 1 to ",
		"-bench -duration 0s":                  "-duration takes a duration above 0",
		"-bench -mix remove=1":                 "remove must not exceed",
		"-nosuch":                              "unknown flag -nosuch",
		"-connect FD:3":                        "-connect FD:3 is one connection that cannot be reopened",
		"-connect FD:3 -persistent -workers 2": "-connect FD:3 is one connection",
		"-connect FD:3 -persistent -bench":     "-connect FD:3 is one connection",
		"-connect FD:3 operand ":               `unexpected argument "operand"`,
	} {
		fields := strings.Fields(args)
		if !strings.Contains(args, "-connect") && args != "" {
			fields = append(fields, "-connect", "UNIX:/nobody/listens")
		}
		status, _, errs := dcTest(t.Context(), fields...)
		if status != 2 || !strings.Contains(errs, says) {
			t.Errorf("%q: status %d, want 2 and %q\n%s", args, status, says, errs)
		}
	}
}

// TestEnvironmentOfTheOtherMode checks that dc_test accepts environment variables for benchmark settings when it runs
// its correctness check, and the reverse.
func TestEnvironmentOfTheOtherMode(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("DC_TEST_CONNECT", "UNIX:/nobody/listens")
		t.Setenv("DC_TEST_OPS", "1")
		t.Setenv("DC_TEST_MIX", "add=1")
		for _, args := range [][]string{nil, {"-bench"}} {
			if status, _, errs := dcTest(t.Context(), args...); status != 1 ||
				!strings.HasPrefix(errs, "dc_test: cannot connect to ") {
				t.Errorf("%q: status %d\n%s", args, status, errs)
			}
		}
	})
}

func TestUnreachableServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, more := range []string{"-persistent", "-persistent=false", "-bench"} {
			status, _, errs := dcTest(t.Context(), "-connect", "UNIX:/nobody/listens", more)
			if status != 1 || !strings.HasPrefix(errs, "dc_test: cannot connect to UNIX:/nobody/listens: ") {
				t.Errorf("%s: status %d\n%s", more, status, errs)
			}
		}
	})
}

func TestFullServerIsNamedAsACause(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		full := store.NewMemory(2)
		t.Cleanup(func() { _ = full.Close() })
		address := serve(t, full)
		for _, flag := range []string{"-persistent", "-state"} {
			status, _, errs := dcTest(t.Context(), flag, "-connect", address, "-sessions", "20")
			if status != 1 || !strings.Contains(errs, "evicted because the server is full") {
				t.Errorf("%s: status %d\n%s", flag, status, errs)
			}
		}
	})
}
