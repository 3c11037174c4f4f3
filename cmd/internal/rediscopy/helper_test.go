package rediscopy

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// startDistcache connects to a new in-memory distcache.
func startDistcache(t *testing.T) *Conn { return serveStore(t, newStore(t)) }

func newStore(t *testing.T) *store.Memory {
	records := store.NewMemory(100_000)
	t.Cleanup(func() { records.Close() })
	return records
}

// serveStore connects to a new server for records. Several such servers behave like the proxies of one cluster.
func serveStore(t *testing.T, records *store.Memory) *Conn {
	limits := resp.Limits{RequestTimeout: testutil.Timeout}
	server, err := resp.New(resp.Config{Store: records, AllowFlush: true, Limits: limits})
	testutil.OK(t, err)
	listener := testutil.Listen(t, "tcp")
	testutil.Serve(t, listener, server)
	return NewConn(testutil.Dial(t, "tcp", listener.Addr().String()), "distcache", testutil.Timeout)
}

// startRedis connects to a new redis-server, which gets the given additional flags. It is for large tests; quick
// tests use a fakeRedis.
func startRedis(t *testing.T, flags ...string) *Conn {
	testutil.Needs(t, "redis-server")
	socket := filepath.Join(testutil.ShortDir(t), "redis")
	server := procs.Process{Name: "redis", Command: []string{"redis-server", "--port", "0", "--unixsocket", socket,
		"--save", "", "--databases", "70", "--enable-debug-command", "local", "--bind", "127.0.0.1"}}
	server.Command = append(server.Command, flags...)
	server.KillOnCleanup(t)
	testutil.OK(t, server.Start())
	var nc net.Conn
	testutil.Until(t, func() (err error) {
		nc, err = net.Dial("unix", socket)
		return err
	})
	t.Cleanup(func() { nc.Close() })
	return NewConn(nc, "Redis", testutil.Timeout)
}

// execute runs commands that are separated by semicolons, and returns the last reply.
func execute(t *testing.T, c *Conn, script string) reply {
	t.Helper()
	var commands []command
	for line := range strings.SplitSeq(script, ";") {
		commands = append(commands, strings.Fields(line))
	}
	return mustDo(t, c, commands...)
}

// mustDo runs commands, and returns the last reply.
func mustDo(t *testing.T, c *Conn, commands ...command) reply {
	t.Helper()
	replies, err := c.doAll(commands)
	testutil.OK(t, err)
	return replies[len(replies)-1]
}

// ask is like execute, but uses the client of the test kit. Copy and Compare share their client and their readers, so a
// check of a copy must use neither.
func ask(t *testing.T, c *Conn, script string) string {
	t.Helper()
	client := workload.NewConn(c.nc, testutil.Timeout)
	var last string
	for line := range strings.SplitSeq(script, ";") {
		var err error
		last, err = client.Do(strings.Fields(line)...)
		testutil.OK(t, err)
	}
	return last
}

// expectReply checks the reply to the last command of script.
func expectReply(t *testing.T, c *Conn, script, want string) {
	t.Helper()
	if got := ask(t, c, script); got != want {
		t.Errorf("%s: got %.40q (%d bytes), want %.40q (%d bytes)", script, got, len(got), want, len(want))
	}
}

// expectProblems runs Copy or Compare, and checks that it reports one problem that starts with each of reasons.
func expectProblems(t *testing.T, operation func() (Report, error), reasons ...refusal) {
	t.Helper()
	report, err := operation()
	testutil.OK(t, err)
	if len(report.Problems) != len(reasons) {
		t.Fatalf("the problems are %.100v, want %q", report.Problems, reasons)
	}
	for i, problem := range report.Problems {
		if !strings.HasPrefix(problem.Reason, string(reasons[i])) {
			t.Errorf("the problem is %q, want %q", problem.Reason, reasons[i])
		}
	}
}

// recordWarnings returns a builder that receives the warnings of job, one per line.
func recordWarnings(job *Job) *strings.Builder {
	warnings := new(strings.Builder)
	job.Warn = func(message string) { warnings.WriteString(message + "\n") }
	return warnings
}

// expectWarning checks that there is one warning, which contains want. If want is empty, there must be none.
func expectWarning(t *testing.T, warnings *strings.Builder, want string) {
	t.Helper()
	got := warnings.String()
	if strings.Count(got, "\n") != min(len(want), 1) || !strings.Contains(got, want) {
		t.Errorf("the warnings are %q, want %q", got, want)
	}
}

// library is the source code of a function library.
const library = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"
