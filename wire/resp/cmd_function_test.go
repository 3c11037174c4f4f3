package resp_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestFunctionsLikeRedis checks that FUNCTION and FCALL give the replies recorded from redis-server.
func TestFunctionsLikeRedis(t *testing.T) { fronttest.Recorded(t, testFunctionsLikeRedis) }

func testFunctionsLikeRedis(t *testing.T) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	_, addr := startAt(t, resp.Config{Store: m, AllowFlush: true}, "unix")
	theirs := fronttest.RealRedis(t, "")
	fronttest.Compare(t, "testdata/functions.txt", "", theirs, fronttest.Redis(addr, "", false))
}

// TestFunctionsAreSharedByServers checks that FCALL never runs an outdated function when two servers share a store. One
// server keeps loading newer versions of a function that writes its version number to a key. Clients of the other
// server call the function, and the stored number must never decrease.
func TestFunctionsAreSharedByServers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const versions, calls = 40, 100
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, one := startAt(t, resp.Config{Store: m}, "unix")
		_, other := startAt(t, resp.Config{Store: m}, "unix")
		load := func(version int) string {
			return fronttest.Command("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('f', "+
				"function(keys) return {redis.call('getset', keys[1], '"+strconv.Itoa(version)+"') or '0', "+
				strconv.Itoa(version)+"} end)")
		}
		loader := fronttest.Dial(t, one)
		loader.Send(load(1))
		loader.Want("$3\r\nlib\r\n")
		var all sync.WaitGroup
		for range 3 {
			caller := fronttest.Dial(t, other)
			all.Go(func() {
				for range calls {
					caller.Send(fronttest.Command("FCALL", "f", "1", "k"))
					caller.Want("*2\r\n")
					caller.Line()
					before, err := strconv.Atoi(caller.Line())
					now, err2 := strconv.Atoi(strings.TrimPrefix(caller.Line(), ":"))
					if err != nil || err2 != nil || before > now {
						t.Errorf("function version %d ran after version %d (parse errors: %v, %v)", now, before, err,
							err2)
					}
				}
			})
		}
		for version := 2; version <= versions; version++ {
			loader.Send(load(version))
			loader.Want("$3\r\nlib\r\n")
		}
		all.Wait()
	})
}

// TestKill checks that other clients are served while a script runs, and that they can kill the script.
func TestKill(t *testing.T) {
	testutil.LargeButRaced(t)
	cfg := resp.Config{AllowFlush: true}
	cfg.RequestTimeout = testutil.Timeout
	_, addr := start(t, cfg)
	p, runner := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
	say := func(want string, args ...string) {
		t.Helper()
		p.Send(fronttest.Command(args...))
		if line := p.Line(); !strings.HasPrefix(line, want) {
			t.Errorf("%q: got reply %q, want %q", args, line, want)
		}
	}
	say("$1", "FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() while true do end end)")
	say("a")
	for _, one := range []struct {
		run         []string
		kill, wrong string
	}{
		{[]string{"EVAL", "redis.call('set', 'k', 'v') while true do end", "0"}, "SCRIPT", "FUNCTION"},
		{[]string{"FCALL", "f", "0"}, "FUNCTION", "SCRIPT"},
	} {
		say("-NOTBUSY ", one.kill, "KILL")
		runner.Send(fronttest.Command(one.run...))
		testutil.Eventually(t, "the script is killed", func() bool {
			say("-NOTBUSY ", one.wrong, "KILL")
			p.Send(fronttest.Command(one.kill, "KILL"))
			return strings.HasPrefix(p.Line(), "+OK")
		})
		if line := runner.Line(); !strings.HasPrefix(line, "-ERR Script killed by user") {
			t.Errorf("%q: unexpected reply %q", one.run, line)
		}
		say(":0", "EXISTS", "k")
	}
}

// TestServerAlias checks that scripts and functions can call the library redis by Valkey's name for it.
func TestServerAlias(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		c := dialPush(t, addr)
		c.do("EVAL return{server.call('incr','n'),server==redis} 0", ":1 :1")
		c.Send(command("FUNCTION", "LOAD", "#!lua name=lib\nserver.log(server.LOG_DEBUG, 'loading')\n"+
			"server.register_function('f', function() return server.call('incr', 'n') end)"))
		c.do("", "lib")
		c.do("FCALL f 0", ":2")
	})
}
