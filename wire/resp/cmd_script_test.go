package resp_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestScriptsLikeRedis checks that Lua scripts give the replies recorded from redis-server.
func TestScriptsLikeRedis(t *testing.T) { fronttest.Recorded(t, testScriptsLikeRedis) }

func testScriptsLikeRedis(t *testing.T) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	_, addr := startAt(t, resp.Config{Store: m, AllowFlush: true}, "unix")
	theirs := fronttest.RealRedis(t, "")
	fronttest.Compare(t, "testdata/scripts.txt", "", theirs, fronttest.Redis(addr, "", false))
}

// TestScriptsAreAtomic checks that concurrent scripts that move money between undeclared keys preserve the total. The
// clients use two servers that share only the store, so scripts often conflict and are retried.
func TestScriptsAreAtomic(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const accounts, clients, transfers = 3, 6, 60
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, one := startAt(t, resp.Config{Store: m}, "unix")
		_, other := startAt(t, resp.Config{Store: m}, "unix")
		const transfer = `local from = redis.call('get', 'account:' .. ARGV[1])
		local to = redis.call('get', 'account:' .. ARGV[2])
		redis.call('set', 'account:' .. ARGV[1], (from or 100) - 1)
		redis.call('set', 'account:' .. ARGV[2], (to or 100) + 1)
		redis.call('rpush', 'book', ARGV[1] .. ARGV[2])
		return 'done'`
		var all sync.WaitGroup
		for i := range clients {
			p := fronttest.Dial(t, []string{one, other}[i%2])
			all.Go(func() {
				for j := range transfers {
					from := (i + j) % accounts
					p.Send(fronttest.Command("EVAL", transfer, "0", fmt.Sprint(from), fmt.Sprint((from+1)%accounts)))
					p.Want("$4\r\ndone\r\n")
				}
			})
		}
		all.Wait()
		p := fronttest.Dial(t, one)
		p.Send(fronttest.Command("EVAL", `local sum = 0
		for i = 0, 2 do sum = sum + redis.call('get', 'account:' .. i) end
		return {sum, redis.call('llen', 'book')}`, "0"))
		p.Want(fmt.Sprintf("*2\r\n:%d\r\n:%d\r\n", 100*accounts, clients*transfers))
	})
}

// TestAbortedScripts checks that a script that times out or is killed has no effect, and that the connection stays
// usable.
func TestAbortedScripts(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	cfg := resp.Config{Store: m}
	cfg.RequestTimeout = 400 * time.Millisecond
	_, quick := start(t, cfg)
	cfg.RequestTimeout = testutil.Timeout
	_, slow := start(t, cfg)
	const endless = "redis.call('set', 'a', 1) while true do pcall(redis.call, 'set', 'b', 2) end"

	p := fronttest.Dial(t, quick)
	p.Send(fronttest.Command("EVAL", endless, "1", "a"))
	// The script is stopped shortly before the request times out. On a busy machine, the request timeout may fire
	// first.
	if line := p.Line(); !strings.HasPrefix(line, "-LIMIT the script takes too long script: ") &&
		line+"\r\n" != outcomeUnknown {
		t.Errorf("unexpected reply %q", line)
	}
	p = fronttest.Dial(t, slow)
	p.Send(fronttest.Command("EXISTS", "a", "b"))
	p.Want(":0\r\n")

	p.Send(fronttest.Command("EVAL", endless, "1", "a"))
	killer := fronttest.Dial(t, slow)
	testutil.Eventually(t, "a script that can be killed", func() bool {
		killer.Send(fronttest.Command("SCRIPT", "KILL"))
		return killer.Line() == "+OK"
	})
	if line := p.Line(); !strings.HasPrefix(line, "-ERR Script killed by user with SCRIPT KILL... script: ") {
		t.Errorf("unexpected reply %q", line)
	}
	p.Send(fronttest.Command("EXISTS", "a", "b"))
	p.Want(":0\r\n")
}

// TestPythonScripts checks that redis-py can extend and reacquire a lock, which it does with Lua scripts, and can run
// registered scripts.
func TestPythonScripts(t *testing.T) {
	testutil.LargeButRaced(t)
	const program = `
import redis, sys
host, port = sys.argv[1].rsplit(":", 1)
r = redis.Redis(host, int(port))
lock = r.lock("lock", timeout=30)
assert lock.acquire(blocking=False)
lock.extend(100)
assert r.ttl("lock") in (129, 130)
lock.reacquire()
assert r.ttl("lock") in (29, 30)
r.set("lock", "somebody else")
for change in (lambda: lock.extend(5), lock.reacquire, lock.release):
    try:
        change()
        sys.exit("a lock was changed that is not ours")
    except redis.exceptions.LockError:
        pass
limit = r.register_script("""
    local n = redis.call('incr', KEYS[1])
    if n == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
    return {n, redis.call('pttl', KEYS[1]) > 0 and 'soon' or 'never'}""")
assert [limit(keys=["limit"], args=[60000]) for _ in range(3)] == [[1, b"soon"], [2, b"soon"], [3, b"soon"]]
with r.pipeline() as pipe:
    limit(keys=["limit"], args=[60000], client=pipe)
    assert pipe.get("limit").execute() == [[4, b"soon"], b"4"]
print("done")
`
	runPython(t, program)
}
