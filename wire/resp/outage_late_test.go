package resp_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests that a command that has waited through an outage is still right.

// number sends a command, and returns its reply, which is an integer.
func (c pushClient) number(line string) int64 {
	c.Helper()
	c.do(line)
	n, err := strconv.ParseInt(strings.TrimPrefix(c.next(), ":"), 10, 64)
	testutil.OK(c, err)
	return n
}

// TestNothingStartsAfterClientHasGone closes connections whose commands wait, with more and more input behind them.
func TestNothingStartsAfterClientHasGone(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		var clients []pushClient
		pipelines := []string{
			"INCR n",
			"GET n;INCR n",
			"GET n;GET n;GET n;SET n 1",
			"MULTI;INCR n;EXEC;GET n;INCR n",
			"WATCH n;MULTI;INCR n;EXEC",
			"GET n;BRPOP q 0;INCR n",
			"GET n;CLIENT ID;INCR n",
			"GET n" + strings.Repeat(";INCR n", 2000),
			"WATCH n" + strings.Repeat(";SET n "+strings.Repeat("v", 50000), 100), // More than the server buffers.
		}
		for range pipelines {
			clients = append(clients, r.dial("DEL n"))
		}
		r.beginAndNotice()
		for i, c := range clients {
			c.sendAll(pipelines[i])
		}
		time.Sleep(shortOutage)
		for _, c := range clients {
			c.do("GET n")
			c.Close()
		}
		synctest.Wait()
		r.endAfter(0)
		time.Sleep(shortOutage)
		r.dial().do("EXISTS n", ":0")
	})
}

// TestWaitingCommandsStartInOrder sends commands on several connections in turn. Some wait behind a WATCH, and so have
// not even been parsed when the outage ends.
func TestWaitingCommandsStartInOrder(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		clients := []pushClient{r.dial("DEL l"), r.dial("DEL l"), r.dial("DEL l"), r.dial("DEL l")}
		late := r.dial("DEL l")
		r.beginAndNotice()
		clients[0].do("WATCH other")
		time.Sleep(3 * time.Second)
		var want []string
		for i := range 22 {
			time.Sleep(100 * time.Millisecond)
			want = append(want, strconv.Itoa(i))
			clients[i*i%7%len(clients)].do(fmt.Sprint("RPUSH l ", i))
		}
		r.down.Store(false)
		time.Sleep(time.Millisecond)
		late.do("RPUSH l late", ":23")
		late.do("LRANGE l 0 -2", strings.Join(want, " "))
	})
}

// TestFailingCommandHoldsBackOnlyItsDatabase checks that a command that fails while the store is healthy does not delay
// the clients of another database.
func TestFailingCommandHoldsBackOnlyItsDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := fronttest.NewRemote(t)
		var failsOnce atomic.Bool
		s.Before = func(bool) error {
			if failsOnce.Swap(false) {
				return wire.Disconnected
			}
			return nil
		}
		srv, err := resp.New(resp.Config{Store: s, OutageWait: time.Hour})
		testutil.OK(t, err)
		connect := fronttest.Host(t, srv)
		failing, other := pushClient{connect()}.prepare("DEL n"), pushClient{connect()}.prepare("SELECT 1", "DEL n")
		failsOnce.Store(true)
		failing.do("STRLEN n")
		time.Sleep(10 * time.Millisecond)
		other.do("INCR n")
		if got, _ := other.repliesWithin(50 * time.Millisecond); got != ":1\r\n" { // A probe takes longer.
			t.Errorf("got %q, want :1 without a wait", got)
		}
		failing.do("", ":0")
	})
}

// TestSlowReaderDoesNotHoldBackOthers checks that a client that does not read its replies loses its place.
func TestSlowReaderDoesNotHoldBackOthers(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		slow, other := r.dial("SETRANGE big 1000000 v"), r.dial("DEL n")
		r.beginAndNotice()
		slow.sendAll("GET big" + strings.Repeat(";GET big", 500))
		time.Sleep(3 * time.Second)
		other.do("INCR n")
		r.endAfter(time.Second)
		other.do("", ":1")
	})
}

// TestWaitingCommandSeesItsOwnTime sends commands that depend on the time while the store does not respond.
func TestWaitingCommandSeesItsOwnTime(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		c := r.dial("SET lt v EX 100", "SET gt v EX 100", "XADD x 1-1 f v", "XGROUP CREATE x g 0")
		worker, before := r.dial(), c.number("PEXPIRETIME lt")
		r.beginAndNotice()
		passes, stays := time.Now().Unix()+4, time.Now().Unix()+60
		c.sendAll(fmt.Sprintf("SET passed v EXAT %d;SET stays v EXAT %d;EXPIRE lt 97 LT;EXPIRE gt 97 GT",
			passes, stays))
		worker.do("XREADGROUP GROUP g first BLOCK 0 STREAMS x >")
		r.endAfter(shortOutage)
		c.do("EXISTS passed", "+OK", "+OK", ":0", ":1", ":0")
		c.do("EXPIRETIME stays", fmt.Sprint(":", stays))
		c.do("PEXPIRETIME lt", fmt.Sprint(":", before))
		worker.do("", "x 1-1 f v")
		c.do("XCLAIM x g second 5000 1-1", "")
	})
}

// TestLateCommitIsCorrected holds back the response to a commit that the cluster has applied.
func TestLateCommitIsCorrected(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		c := r.dial("XADD x 1-1 f v", "XGROUP CREATE x g 0", "SET lt v EX 1000")
		late := func(line, want string) {
			t.Helper()
			r.armed.Store(true)
			c.do(line)
			r.endAfter(shortOutage)
			c.do("", want)
		}
		late("SET lock mine NX PX 10000", "+OK")
		if left := c.number("PTTL lock"); left < 7000 {
			t.Errorf("a lock for 10 s was granted with %d ms left", left)
		}
		late("SET short mine NX PX 5000", strings.TrimSpace(outcomeUnknown))

		want := time.Now().Add(500 * time.Second).Unix()
		late("EXPIRE lt 500 LT", ":1")
		c.do("EXPIRETIME lt", fmt.Sprint(":", want))

		for _, deliver := range []struct{ line, reply string }{
			{"XREADGROUP GROUP g first BLOCK 0 STREAMS x >", "x 1-1 f v"},
			{"XREADGROUP GROUP g first STREAMS x 0", "x 1-1 f v"},
			{"XCLAIM x g first 0 1-1", "1-1 f v"},
			{"XAUTOCLAIM x g first 0 0 JUSTID", "0-0 1-1 "},
		} {
			late(deliver.line, deliver.reply)
			c.do("XCLAIM x g second 5000 1-1", "")
		}
	})
}

// TestStallIsNotRunTime checks that a script does not exceed its time limit by waiting for a read.
func TestStallIsNotRunTime(t *testing.T) {
	const script = "local n = redis.call('GET', 'rounds') for i = 1, n do n = n + 1 end return n"
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		c := r.dial("SET rounds 2000")
		for _, stall := range []time.Duration{1600 * time.Millisecond, 1900 * time.Millisecond, shortOutage} {
			r.begin()
			c.Send(command("EVAL", script, "0"))
			r.endAfter(stall)
			c.do("", ":4000")
		}
	})
}

// TestScriptsShareTheTimeLimit checks that scripts that take too long together are not mistaken for an outage.
func TestScriptsShareTheTimeLimit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := fronttest.NewRemote(t)
		s.Before = func(bool) error {
			time.Sleep(25 * time.Millisecond)
			return nil
		}
		c := pushClient{serveInBubble(t, s)()}.prepare("MULTI")
		for _, prefix := range []string{"a", "b"} {
			c.Send(command("EVAL", "for i = 1, 50 do redis.call('GET', ARGV[1] .. i) end return 1", "0", prefix))
			c.next()
		}
		if c.do("EXEC"); !strings.HasPrefix(c.next(), ":1 -LIMIT") {
			t.Error("the second script has not exceeded the time limit")
		}
	})
}

// TestResentWriteReportsItsOutcome checks the writes whose result could be mistaken for a refusal.
func TestResentWriteReportsItsOutcome(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		c := r.dial("SET there v")
		for _, write := range []struct{ line, want string }{
			{"SET absent v XX", "$-1"}, {"SET there v NX", "$-1"}, {"DEL absent", ":0"},
		} {
			r.begin()
			c.do(write.line)
			r.endAfter(shortOutage)
			c.do("", write.want)
		}
	})
}

// TestRefusedWriteFailsItsFollowers lets a write time out behind a read, before it has started. The write behind it has
// a later deadline, but must not be executed without it.
func TestRefusedWriteFailsItsFollowers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "follower", likeDaemons)
		c := r.dial()
		r.beginAndNotice()
		c.sendAll("KEYS *;SET order v")
		time.Sleep(time.Second)
		c.do("SET announced v")
		c.wantSoon(storeFailed + notExecuted)
		r.down.Store(false)
		if got, _ := c.repliesWithin(time.Millisecond); got != notExecuted {
			t.Errorf("got %q, want %q", got, notExecuted)
		}
	})
}
