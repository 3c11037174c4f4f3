package resp_test

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// redis-benchmark asks for settings, and then what it measures.
func TestBenchmarkRuns(t *testing.T) {
	path, err := exec.LookPath("redis-benchmark")
	if err != nil {
		t.Skip("redis-benchmark is not installed")
	}
	m := store.NewMemory(0)
	defer m.Close()
	s, addr := start(t, resp.Config{Store: fronttest.Waiting(m)})
	host, port, _ := net.SplitHostPort(addr)
	out, err := exec.CommandContext(t.Context(), path, "-h", host, "-p", port, "-t", "ping,set,get,incr,mset",
		"-n", "2000", "-P", "4", "--csv").CombinedOutput()
	testutil.OK(t, err)
	for _, want := range []string{"PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"} {
		if !strings.Contains(string(out), "\n\""+want+"\",") {
			t.Errorf("no %s in:\n%s", want, out)
		}
	}
	if strings.Contains(strings.ToLower(string(out)), "error") || strings.Contains(string(out), "WARN") {
		t.Errorf("it complains:\n%s", out)
	}
	stats := s.Stats()
	if n := stats.Answered("mset", wire.OK); n != 2000 {
		t.Errorf("%d MSETs", n)
	}
}

// redis-py's lock is taken with SET NX, and released with a script, whose sum it sends first.
func TestPython(t *testing.T) {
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

// runPython runs a program that uses redis-py, with the address of a server. At its end it prints "done".
func runPython(t *testing.T, program string) {
	t.Helper()
	path := "/usr/bin/python3" // where distributions have the module
	if exec.Command(path, "-c", "import redis").Run() != nil {
		t.Skip("redis-py is not installed")
	}
	_, addr := start(t, resp.Config{})
	out, err := exec.CommandContext(t.Context(), path, "-c", program, addr).CombinedOutput()
	if err != nil || string(out) != "done\n" {
		t.Errorf("%v: %s", err, out)
	}
}
