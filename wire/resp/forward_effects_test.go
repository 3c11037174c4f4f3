package resp_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// This file tests that forwarding has no side effects on clocks, on other clients, or on the size of the Raft log.

// TestForwardedScriptSeesLeaderTime delays a request. If its script saw the time at which the request was sent, it
// would see an earlier time than the scripts that have run meanwhile.
func TestForwardedScriptSeesLeaderTime(t *testing.T) {
	const transit = 200 * time.Millisecond
	const script = `local t = redis.call('TIME')
		local now = t[1] * 1000 + math.floor(t[2] / 1000)
		redis.call('SET', KEYS[1], 'v')
		redis.call('PEXPIREAT', KEYS[1], now + 5000)
		return now`
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c := r.dial()
		c.eval(script, "k") // The leader learns the script.
		c.next()

		r.delay.Store(int64(transit))
		arrival := time.Now().Add(transit).UnixMilli()
		c.eval(script, "k")
		seen, err := strconv.ParseInt(strings.TrimPrefix(c.next(), ":"), 10, 64)
		testutil.OK(t, err)
		if seen < arrival {
			t.Errorf("the script saw a time %d ms before its arrival at the leader", arrival-seen)
		}
		c.do("PEXPIRETIME k", fmt.Sprint(":", seen+5000))
	})
}

// TestForwardedCommandWaitsForKeyLock sends a small push while the proxy itself executes a large push to the same list.
// If the small push were forwarded at once, the large push could lose a conflict with it.
func TestForwardedCommandWaitsForKeyLock(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		large, small := r.dial("RPUSH q first"), r.dial()
		r.begin() // This holds back the response to the read of the list.
		large.do("RPUSH q" + strings.Repeat(" job", 2000))
		synctest.Wait()
		small.do("RPUSH q last")
		r.endAfter(50 * time.Millisecond)
		large.do("", ":2001")
		small.do("", ":2002")
	})
}

// TestLargeReadsStayOutOfTheLog checks which requests with a large result the leader executes. Those take one round
// trip, and have their result stored in the Raft log if they write.
func TestLargeReadsStayOutOfTheLog(t *testing.T) {
	testutil.LargeButRaced(t)
	value := strings.Repeat("x", 6000)
	bulk := "$6000\r\n" + value + "\r\n"
	const queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n"
	const script = "redis.call(unpack(ARGV)) return redis.call('HGET', KEYS[1], 'data')"
	eval := func(call ...string) string { return command(append([]string{"EVAL", script, "1", "hash"}, call...)...) }
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c := r.dial("SET session "+value, "SET small v", "HSET hash data "+value, "RPUSH short "+value,
			"RPUSH long "+value, "RPUSH long "+value, "RPUSH long "+value, "RPUSH long "+value)
		c.Send(eval("TIME")) // The leader learns the script.
		c.Want(bulk)
		for _, test := range []struct {
			name, request, want string
			atLeader            bool
		}{
			{"read, then renewal", "GET session\r\nEXPIRE session 100\r\n", bulk + ":1\r\n", false},
			{"renewal, then read", "EXPIRE session 200\r\nGET session\r\n", ":1\r\n" + bulk, false},
			{"MULTI with renewal", "MULTI\r\nGET session\r\nEXPIRE session 300\r\nEXEC\r\n",
				queued + bulk + ":1\r\n", false},
			{"MULTI with counter", "MULTI\r\nGET session\r\nINCR views\r\nEXEC\r\n", queued + bulk + ":1\r\n", false},
			{"script with renewal", eval("EXPIRE", "hash", "100"), bulk, false},
			{"script with lock", eval("SETNX", "lock", "1"), bulk, false},

			{"small read", "GET small\r\nEXPIRE small 100\r\n", "$1\r\nv\r\n:1\r\n", true},
			{"write without effect", "GET session\r\nEXPIRE absent 100\r\n", bulk + ":0\r\n", true},
			{"script that only reads", eval("TIME"), bulk, true},
			{"script that takes a job", eval("HSET", "hash", "state", "active"), bulk, true},
			{"pop of the last job", "RPOP short\r\n", bulk, true},
			{"pop from a backlog", "RPOP long\r\n", bulk, true},
		} {
			n := r.roundTrips(func() { c.Send(test.request); c.Want(test.want) })
			if atLeader := n == 1; atLeader != test.atLeader {
				t.Errorf("%s: executed at the leader: got %v, want %v", test.name, atLeader, test.atLeader)
			}
			if n > 1 {
				synctest.Sleep(afterPause)
			}
		}
	})
}

// afterPause is slightly longer than the time for which a declined command is not forwarded again.
const afterPause = 1100 * time.Millisecond

func TestDeclinedReadPausesOnlySimilarPipelines(t *testing.T) {
	value := strings.Repeat("x", 6000)
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		site, other := r.dial("SET session "+value), r.dial("SET small v")
		viewPage := func() {
			site.Send("GET session\r\nEXPIRE session 100\r\n")
			site.do("", value, ":1")
		}
		wantForwarded := func(request string, replies ...string) {
			t.Helper()
			if n := r.roundTrips(func() { other.Send(request + "\r\n"); other.do("", replies...) }); n != 1 {
				t.Errorf("%q took %d round trips, want 1", request, n)
			}
		}
		viewPage()
		before := r.forwarded()
		viewPage()
		if r.forwarded() != before {
			t.Error("a declined pipeline was forwarded again at once")
		}
		wantForwarded("EXPIRE small 100", ":1")
		wantForwarded("GET small\r\nINCR n", "v", ":1")
		synctest.Sleep(afterPause)
		wantForwarded("GET small\r\nEXPIRE small 200", "v", ":1")
	})
}
