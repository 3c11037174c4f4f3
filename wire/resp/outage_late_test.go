package resp_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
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
		synctest.Sleep(shortOutage)
		for _, c := range clients {
			c.do("GET n")
			c.Close()
		}
		synctest.Wait()
		r.endAfter(0)
		synctest.Sleep(shortOutage)
		r.dial().do("EXISTS n", ":0")
	})
}

// TestBacklogSharesCommits sends commands on several connections in turn. Each connection must keep its order.
func TestBacklogSharesCommits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const jobs = 20
		s := fronttest.NewRemote(t)
		var down atomic.Bool
		var commits atomic.Int64
		s.Before = func(write bool) error {
			if down.Load() {
				return wire.Disconnected
			} else if write {
				commits.Add(1)
			}
			return nil
		}
		srv, err := resp.New(resp.Config{Store: s, OutageWait: time.Hour})
		testutil.OK(t, err)
		connect, clients := fronttest.Host(t, srv), make([]pushClient, 4)
		for i := range clients {
			clients[i] = pushClient{connect()}.prepare("EXISTS n")
		}
		down.Store(true)
		for range jobs {
			for i, c := range clients {
				synctest.Sleep(100 * time.Millisecond)
				c.do(fmt.Sprint("RPUSH list", i, " job"))
			}
		}
		down.Store(false)
		for job := range jobs {
			for _, c := range clients {
				c.do("", ":"+strconv.Itoa(job+1))
			}
		}
		if n := commits.Load(); n > 2*int64(len(clients)) {
			t.Errorf("the backlog took %d commits", n)
		}
	})
}

// TestHotKeyRecovers keeps commands arriving faster than one round trip, through a stall that is longer than their
// timeout. The oldest command then never has the time for a read.
func TestHotKeyRecovers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, stallEnd := fronttest.NewRemote(t), time.Now().Add(300*time.Millisecond)
		s.Before = func(bool) error {
			time.Sleep(max(10*time.Millisecond, time.Until(stallEnd)))
			return nil
		}
		srv, err := resp.New(resp.Config{Store: impatient{s},
			Limits: resp.Limits{RequestTimeout: 200 * time.Millisecond}})
		testutil.OK(t, err)
		connect, clients := fronttest.Host(t, srv), make([]pushClient, 300)
		for i := range clients {
			synctest.Sleep(3 * time.Millisecond)
			clients[i] = pushClient{connect()}
			clients[i].do("INCR hot")
		}
		if got := clients[200].Line(); got[0] != ':' {
			t.Errorf("after the stall: %s", got)
		}
	})
}

// impatient is a store whose reads fail if they have outlasted their deadline.
type impatient struct{ store.Keyspace }

func (s impatient) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := s.Keyspace.Read(ctx, names, how)
	return records, cmp.Or(ctx.Err(), err)
}

// TestInputOutlivesItsClient sends several transactions and a long pipeline, and closes before any reply is written.
func TestInputOutlivesItsClient(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		s := fronttest.NewRemote(t)
		srv, err := resp.New(resp.Config{Store: s, QueueWait: time.Hour})
		testutil.OK(t, err)
		l := testutil.Listen(t, "unix")
		c := testutil.Dial(t, "unix", l.Addr().String())
		_, err = io.WriteString(c, strings.Repeat("MULTI\r\nINCR n\r\nEXEC\r\n", 3)+strings.Repeat("INCR n\r\n", 700))
		testutil.OK(t, errors.Join(err, c.Close()))
		testutil.Serve(t, l, srv)
		testutil.Eventually(t, "every command is executed", func() bool {
			r, _ := s.Load(t.Context(), []byte("n"), true)
			return string(r.Value) == "703"
		})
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
	testutil.LargeButRaced(t)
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

		late("SET swapped v PX 5000 GET", "$-1")
		c.do("RPUSH jobs job", ":1")
		late("EVAL redis.call('INCR','rate');redis.call('EXPIRE','rate',1);return(redis.call('LPOP','jobs')) 0", "job")

		c.do("EXPIRE lt 900 LT", ":1") // The proxy reads the cluster's clock.
		want := time.Now().Add(500 * time.Second).UnixMilli()
		late("EXPIRE lt 500 LT", ":1")
		c.do("PEXPIRETIME lt", fmt.Sprint(":", want))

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

// TestResentWriteGetsItsRefusal checks that the proxy passes on any status that comes from the state machine.
func TestResentWriteGetsItsRefusal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		c := r.dial("SET first v")
		testutil.OK(t, r.cluster.Leader().ChangeLimit(t.Context(), 0, func(l *raftstore.Limit) {
			l.MaxKeys, l.Keep = 1, true
		}))
		for _, write := range []string{"INCR second", "LPUSH list v"} {
			r.armed.Store(true)
			c.do(write)
			r.endAfter(shortOutage)
			c.do("", "-OOM command not allowed when used memory > 'maxmemory'.")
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
		r := newOutageRig(t, "follower", likeDaemons, keepConnections)
		c := r.dial()
		r.beginAndNotice()
		c.sendAll("KEYS *;SET order v")
		synctest.Sleep(time.Second)
		c.do("SET announced v")
		c.wantSoon(storeFailed + notExecuted)
		r.down.Store(false)
		if got, _ := c.repliesWithin(time.Millisecond); got != notExecuted {
			t.Errorf("got %q, want %q", got, notExecuted)
		}
	})
}
