package resp_test

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestBenchmarkRuns checks that redis-benchmark can read the server's settings and run its basic tests without errors
// or warnings.
func TestBenchmarkRuns(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "redis-benchmark")
	m := store.NewMemory(0)
	defer m.Close()
	s, addr := start(t, resp.Config{Store: fronttest.Waiting(m)})
	host, port, _ := net.SplitHostPort(addr)
	out, err := exec.CommandContext(t.Context(), "redis-benchmark", "-h", host, "-p", port,
		"-t", "ping,set,get,incr,mset", "-n", "2000", "-P", "4", "--csv").CombinedOutput()
	testutil.OK(t, err)
	for _, want := range []string{"PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"} {
		if !strings.Contains(string(out), "\n\""+want+"\",") {
			t.Errorf("%s is missing from:\n%s", want, out)
		}
	}
	if strings.Contains(strings.ToLower(string(out)), "error") || strings.Contains(string(out), "WARN") {
		t.Errorf("redis-benchmark reported an error or warning:\n%s", out)
	}
	stats := s.Stats()
	if n := stats.Answered("mset", wire.OK); n != 2000 {
		t.Errorf("got %d successful MSETs, want 2000", n)
	}
}

// TestPython checks that redis-py's locks, transactions and pipelines work. redis-py acquires a lock with SET NX, and
// releases it with a script that it first calls by SHA-1 digest.
func TestPython(t *testing.T) {
	testutil.LargeButRaced(t)
	const program = `
import redis, sys
host, port = sys.argv[1].rsplit(":", 1)
r = redis.Redis(host, int(port), client_name="test", health_check_interval=1)
a, b = r.lock("lock", timeout=30), r.lock("lock", timeout=30)
assert a.acquire(blocking=False) and not b.acquire(blocking=False)
r.set("lock", "somebody else")
try:
    a.release()
    sys.exit("a lock was released that is not ours")
except redis.exceptions.LockError:
    pass
r.delete("lock")
assert b.acquire(blocking=False)
b.release()
assert not r.exists("lock")

def increment(pipe):
    n = int(pipe.get("n") or 0)
    pipe.multi()
    pipe.set("n", n + 1, ex=60)
for _ in range(3):
    assert r.transaction(increment, "n") == [True]
with r.pipeline() as pipe:
    assert pipe.incr("n").expire("n", 100).get("n").get("none").execute() == [4, True, b"4", None]
assert r.ttl("n") in (99, 100)
assert r.info()["redis_version"] and r.config_get("save") == {"save": ""} and r.client_id() > 0
print("done")
`
	runPython(t, program)
}

// runPython runs a Python program that uses redis-py, and passes it the address of a new server. The program must print
// "done" on success.
func runPython(t *testing.T, program string) {
	t.Helper()
	path := "/usr/bin/python3" // the interpreter for which Linux distributions install redis-py
	if exec.Command(path, "-c", "import redis").Run() != nil {
		testutil.Missing(t, "redis-py is not installed")
	}
	_, addr := start(t, resp.Config{})
	out, err := exec.CommandContext(t.Context(), path, "-c", program, addr).CombinedOutput()
	if err != nil || string(out) != "done\n" {
		t.Errorf("%v: %s", err, out)
	}
}
