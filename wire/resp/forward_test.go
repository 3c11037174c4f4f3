package resp_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests the commands that a proxy or follower sends to the leader; see package forward.

// newForwardingRig returns a rig with the daemons' settings, whose server has already forwarded a command.
func newForwardingRig(t *testing.T, where string) *outageRig {
	r := newOutageRig(t, where, likeDaemons)
	r.dial("INCR first", "INCR first", "DEL first")
	return r
}

// eval sends an EVAL of the script with one key, and expects the given replies.
func (c pushClient) eval(script, key string, want ...string) {
	c.Helper()
	c.Send(command("EVAL", script, "1", key))
	c.do("", want...)
}

// roundTrips returns the number of requests that the rig's proxy sends while f runs.
func (r *outageRig) roundTrips(f func()) int64 {
	before := r.requests.Load()
	f()
	return r.requests.Load() - before
}

// forwarded returns the number of requests for which the leader has given the rig's proxies a response so far.
func (r *outageRig) forwarded() (n uint64) {
	for _, s := range r.nodeServers {
		stats := s.Stats()
		n += stats.Answered(forward.OpExecute, wire.OK)
	}
	return n
}

// entries returns the number of Raft log entries that the cluster commits while f runs.
func (r *outageRig) entries(f func()) uint64 {
	leader := r.cluster.Leader()
	before := leader.Status().Applied
	f()
	return leader.Status().Applied - before
}

func TestCommandsTakeOneRoundTrip(t *testing.T) {
	const script = "return redis.call('INCRBY', KEYS[1], redis.call('GET', 'step'))"
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c := r.dial("SELECT 1", "SET step 10")
		c.eval(script, "loaded", ":10") // The leader learns the script.
		for _, step := range []struct{ request, want string }{
			{"INCR n\r\n", ":1\r\n"},
			{"HSET h f v\r\n", ":1\r\n"},
			{"EXPIRE h 100\r\n", ":1\r\n"},
			{"SET lock v NX PX 1000\r\n", "+OK\r\n"},
			{"SET lock w NX PX 1000\r\n", "$-1\r\n"},
			{"INCR h\r\n", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"},
			{command("EVAL", script, "1", "n"), ":11\r\n"},
			{"MULTI\r\nSADD queues q\r\nLPUSH q job\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n"},
			{"INCR a\r\nGET a\r\nINCR b\r\n", ":1\r\n$1\r\n1\r\n:1\r\n"},
			{"GET n\r\n", "$2\r\n11\r\n"},
		} {
			if n := r.roundTrips(func() { c.Send(step.request); c.Want(step.want) }); n != 1 {
				t.Errorf("%q took %d round trips, want 1", step.request, n)
			}
		}
	})
}

// TestSlidingSessionStaysOutOfTheLog checks that GETEX is not forwarded, because its stored reply would hold the value.
func TestSlidingSessionStaysOutOfTheLog(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c, before := r.dial("SET session v"), r.forwarded()
		if c.do("GETEX session EX 100", "v"); r.forwarded() != before {
			t.Error("GETEX was forwarded")
		}
	})
}

func TestPipelinedTransactionsShareACommit(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		c, request, want := r.dial("INCR first"), "", ""
		for i := range 10 {
			request += fmt.Sprintf("MULTI\r\nINCR n\r\nLPUSH q%d job\r\nEXEC\r\n", i)
			want += fmt.Sprintf("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:%d\r\n:1\r\n", i+1)
		}
		if n := r.entries(func() { c.Send(request); c.Want(want) }); n != 1 {
			t.Errorf("ten transactions took %d log entries, want 1", n)
		}
	})
}

// TestForwardingChangesNoReply replays the recorded conversations at a server that forwards commands, and at a server
// that executes them itself.
func TestForwardingChangesNoReply(t *testing.T) {
	testutil.Large(t)
	for _, name := range []string{"commands", "collections", "streams", "scripts", "functions"} {
		t.Run(name, func(t *testing.T) {
			fronttest.Recorded(t, func(t *testing.T) {
				r := newForwardingRig(t, forwardingProxy)
				before := r.forwarded()
				_, wrapped := start(t, resp.Config{Store: hookedProxy{r.startProxy(), r}, AllowFlush: true})
				_, plain := start(t, resp.Config{Store: r.store, AllowFlush: true})
				for _, c := range fronttest.Read(t, "testdata/"+name+".txt") {
					var replies [2]string
					for i, addr := range []string{wrapped, plain} {
						// Start at a full second, and after the pause that follows a declined command.
						synctest.Sleep(time.Until(time.Now().Add(2 * time.Second).Truncate(time.Second)))
						r.direct().do("FUNCTION FLUSH", "+OK")
						replies[i] = fronttest.Redis(addr, "", false)(t, &c)
					}
					if replies[0] != replies[1] {
						t.Errorf("%s: got\n%s\nwant\n%s", c.Name, replies[1], replies[0])
					}
				}
				if r.forwarded() == before {
					t.Error("no command was forwarded")
				}
			})
		})
	}
}

// TestDeclinedCommandRunsOnce checks commands that the leader begins to execute, and then leaves to their sender.
func TestDeclinedCommandRunsOnce(t *testing.T) {
	large := strings.Repeat("x", forward.MaxResultBytes)
	for _, where := range []string{forwardingProxy, forwardingFollower} {
		testutil.RunBubble(t, where, func(t *testing.T) {
			r := newForwardingRig(t, where)
			c, subscriber := r.dial("RPUSH q a "+large+" b c"), r.dial("SUBSCRIBE news")
			c.Send("LPOP q\r\nLPOP q\r\nLPOP q\r\n")
			c.do("LRANGE q 0 -1", "a", large, "b", "c")
			c.eval("redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'news', 'm')", "n", ":1")
			c.do("PUBLISH news last", ":1")
			subscriber.do("", "message news m", "message news last")
			c.do("GET n", "1")
		})
	}
}

// TestLostPopGoesToTheLeader checks a connection's first pop, which is not forwarded, after it has lost a conflict. If
// it took turns instead, it would hold up the commands of all other proxies.
func TestLostPopGoesToTheLeader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		worker, before := r.dial("RPUSH q a b c"), r.forwarded()
		r.delay.Store(int64(100 * time.Millisecond))
		worker.do("BLPOP q 0")
		synctest.Sleep(50 * time.Millisecond)
		r.direct().do("LPOP q", "a")
		if worker.do("LRANGE q 0 -1", "q b", "c"); r.forwarded() != before+1 {
			t.Errorf("%d requests were forwarded, want 1", r.forwarded()-before)
		}
	})
}

func TestWatchWithForwarding(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		for _, step := range []struct{ meanwhile, want string }{
			{"SET other 1", "*1\r\n:1\r\n"}, {"SET guard 1", "*-1\r\n"},
		} {
			c := r.dial("DEL n", "WATCH guard", "MULTI", "INCR n")
			r.direct().do(step.meanwhile, "+OK")
			if n := r.roundTrips(func() { c.do("EXEC"); c.Want(step.want) }); n != 1 {
				t.Errorf("EXEC took %d round trips, want 1", n)
			}
		}
		r.direct().do("EXISTS n", ":0")
	})
}

func TestForwardedReadIsTracked(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c := r.dial("HELLO 3", "SET k v", "CLIENT TRACKING ON")
		c.eval("return redis.call('GET', KEYS[1])", "k", "v")
		r.direct().do("SET k w", "+OK")
		c.do("", "invalidate k")
	})
}

// TestReplyOutlivesTheLeader stops nodes after a commit, and before its reply has reached the sender.
func TestReplyOutlivesTheLeader(t *testing.T) {
	for _, stopped := range []string{"leader", "all nodes"} {
		testutil.RunBubble(t, stopped, func(t *testing.T) {
			r := newOutageRig(t, forwardingProxy)
			c := r.dial("RPUSH q first second", "INCR n")
			r.armed.Store(true)
			c.do("LPOP q")
			synctest.Wait()
			synctest.Sleep(100 * time.Millisecond)
			r.direct().do("LLEN q", ":1")
			if stopped == "leader" {
				r.cluster.Leader().Stop()
			} else {
				r.restartCluster()
			}
			r.endAfter(shortOutage)
			c.do("LRANGE q 0 -1", "first", "second")
		})
	}
}

// TestLateRequestIsNotExecuted delays a request, as a paused leader does. Its client leaves meanwhile.
func TestLateRequestIsNotExecuted(t *testing.T) {
	for name, c := range map[string]struct {
		delay   time.Duration
		entries uint64
	}{
		"the leader declines it":               {550 * time.Millisecond, 0},
		"the proxy cancels it at another node": {1500 * time.Millisecond, 1},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			r := newForwardingRig(t, forwardingProxy)
			worker := r.dial("RPUSH q a b", "BLPOP q 0") // Only a busy worker's commands are forwarded.
			r.delay.Store(int64(c.delay))
			n := r.entries(func() {
				worker.do("BLPOP q 0")
				synctest.Sleep(100 * time.Millisecond)
				worker.Close()
				synctest.Sleep(c.delay)
			})
			if r.direct().do("LRANGE q 0 -1", "b"); n != c.entries || r.delay.Load() != 0 {
				t.Errorf("got %d log entries, want %d; the delay is still %d", n, c.entries, r.delay.Load())
			}
		})
	}
}
