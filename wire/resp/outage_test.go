package resp_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests commands during outages of a real cluster, on the fake clock.

// TestPopOutlastsOutage checks that a blocking command whose commit stalls gets its element once, although the
// command's own timeout expires meanwhile.
func TestPopOutlastsOutage(t *testing.T) {
	testutil.LargeButRaced(t)
	const list, set = "RPUSH k a b", "ZADD k 1 a 2 b"
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		for _, c := range []struct{ fill, pop, want, check, left string }{
			{list, "BLPOP k 1", "k a", "LRANGE k 0 -1", "b"},
			{list, "BRPOP k 1", "k b", "LRANGE k 0 -1", "a"},
			{list, "BLMOVE k to LEFT LEFT 1", "a", "LRANGE to 0 -1", "a"},
			{list, "BRPOPLPUSH k to 1", "b", "LRANGE to 0 -1", "b"},
			{list, "BLMPOP 1 1 k LEFT", "k a", "LRANGE k 0 -1", "b"},
			{set, "BZPOPMIN k 1", "k a 1", "ZRANGE k 0 -1", "b"},
			{set, "BZPOPMAX k 1", "k b 2", "ZRANGE k 0 -1", "a"},
			{set, "BZMPOP 1 1 k MIN", "k a 1", "ZRANGE k 0 -1", "b"},
			{"XADD k 1-1 f v;XADD k 2-1 f w;XGROUP CREATE k g 0", "XREADGROUP GROUP g c COUNT 1 BLOCK 1000 STREAMS k >",
				"k 1-1 f v", "XPENDING k g", ":1 1-1 1-1 c 1"},
		} {
			worker := r.dial(strings.Split("DEL k to;"+c.fill, ";")...)
			r.armed.Store(true)
			worker.do(c.pop)
			r.endAfter(shortOutage)
			worker.do(c.check, c.want, c.left)
		}
	})
}

// TestSharedPopOutlastsOutage checks blocked clients that are served in one commit, in an outage that is longer than
// the wait of ordinary commands.
func TestSharedPopOutlastsOutage(t *testing.T) {
	testutil.LargeButRaced(t)
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		first, second := r.dial("DEL q"), r.dial()
		for _, worker := range []pushClient{first, second} {
			worker.do("BLPOP q 5")
			synctest.Sleep(time.Second)
		}
		r.armed.Store(true)
		r.direct().do("RPUSH q a b", ":2")
		r.endAfter(outageWait + shortOutage)
		first.do("", "q a")
		second.do("LLEN q", "q b", ":0")
	})
}

// TestPopIsPutBack checks that elements return to their places if the client disconnects while the pop is in doubt.
func TestPopIsPutBack(t *testing.T) {
	const list, set = "RPUSH k a b c", "ZADD k -inf a 0.1 b 3 c"
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		for _, c := range []struct{ fill, protocol, pop string }{
			{list, "2", "BLPOP other k 0"},
			{list, "2", "BRPOP k 0"},
			{list, "2", "BLMPOP 0 1 k LEFT COUNT 2"},
			{list, "3", "BLMPOP 0 1 k right COUNT 5"},
			{set, "2", "BZPOPMIN k 0"},
			{set, "3", "BZMPOP 0 1 k MAX COUNT 3"},
		} {
			read := "LRANGE k 0 -1"
			if c.fill == set {
				read = "ZRANGE k 0 -1 WITHSCORES"
			}
			observer, worker := r.dial("DEL k", c.fill), r.dial("HELLO "+c.protocol)
			observer.do(read)
			before := observer.next()
			r.armed.Store(true)
			worker.do(c.pop)
			synctest.Sleep(shortOutage / 2)
			worker.Close()
			r.endAfter(shortOutage / 2)
			synctest.Sleep(time.Second)
			observer.do(read, before)
		}
	})
}

// TestPopAfterClientSessionExpires checks that a pop is not repeated once the cluster cannot recognize it any more.
func TestPopAfterClientSessionExpires(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates eleven minutes")
	}
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		worker, other := r.dial("RPUSH q a b"), r.direct()
		r.armed.Store(true)
		worker.do("BLPOP q 0")
		for range 11 * 12 { // Client sessions expire only while the Raft log grows.
			synctest.Sleep(5 * time.Second)
			other.do("SET k v", "+OK")
		}
		r.endAfter(0)
		worker.Want(outcomeUnknown)
		worker.do("LRANGE q 0 -1", "b")
	})
}

// TestCommandsWaitInOrder checks that the commands of an established connection are executed once and in order, whether
// they were in flight when the outage began or arrived later.
func TestCommandsWaitInOrder(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		inDoubt, blind, late := r.dial("DEL l"), r.dial("DEL s"), r.dial("DEL m")
		r.armed.Store(true)
		inDoubt.Send("RPUSH l a\r\nRPUSH l b\r\n")
		synctest.Wait()
		testutil.Eventually(t, "the outage has begun", r.down.Load)
		blind.do("SET s v NX")
		synctest.Sleep(shortOutage)
		inDoubt.Send("PING\r\nRPUSH l c\r\nLRANGE l 0 -1\r\n")
		late.Send("GET m\r\nINCR m\r\nMULTI\r\nINCR m\r\nSELECT 1\r\nINCR m\r\nEXEC\r\n")
		r.endAfter(time.Second)
		inDoubt.do("", ":1", ":2")
		inDoubt.next() // PING reports the outage.
		inDoubt.do("", ":3", "a b c")
		blind.do("", "+OK")
		late.do("", "$-1", ":1", "+OK", "+QUEUED", "+QUEUED", "+QUEUED", ":2 +OK :1")
	})
}

// TestNewConnectionsInOutage checks the commands of clients that connect during an outage.
func TestNewConnectionsInOutage(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		r.dial("DEL n")
		r.beginAndNotice()
		for _, line := range []string{"SET n 1", "INCR n", "LPUSH n 1", "DEL n", "PUBLISH c m", "EVAL return 1 n"} {
			c := r.dial("INFO")
			c.do(line)
			c.Want(notExecuted)
		}
		pipeline := r.dial()
		pipeline.Send("SET n 1\r\nSET n 2\r\nINCR n\r\n")
		pipeline.Want(strings.Repeat(notExecuted, 3))
		poller := r.dial()
		poller.do("BRPOP q 1", "")
		poller.do("XREAD BLOCK 1000 STREAMS s $", "")
		poller = r.dial()
		poller.do("INCR n")
		poller.Want(loading)

		worker, subscriber := r.dial(), r.dial()
		worker.do("BRPOP q 0")
		subscriber.do("SUBSCRIBE c")
		r.endAfter(shortOutage)
		subscriber.do("", "subscribe c :1")
		r.dial("RPUSH q job", "PUBLISH c m").do("EXISTS n", ":0")
		worker.do("", "q job")
		subscriber.do("", "message c m")
	})
}

// TestStartOfOutage checks the commands that arrive before the server knows of an outage.
func TestStartOfOutage(t *testing.T) {
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		r.begin()
		web, job, library := r.dial(), r.dial(), r.dial()
		job.do("BRPOP q 1", "")
		job.do("HINCRBY h f 1")
		library.do("INFO persistence")
		web.do("GET session")
		web.Want(loading)
		library.do("", "# Persistence\r\nloading:1\r\n"+noRedisFiles)
		r.endAfter(shortOutage)
		job.do("", ":1")
		library.do("INFO persistence", "# Persistence\r\nloading:0\r\n"+noRedisFiles)
	})
}

// TestEndOfWait checks what clients see if the outage outlasts their wait, or if the server stops.
func TestEndOfWait(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, stop := range []bool{false, true} {
		onEveryServer(t, func(t *testing.T, r *outageRig) {
			inDoubt, unsent, subscriber := r.dial("DEL l"), r.dial("DEL n"), r.dial()
			r.armed.Store(true)
			inDoubt.do("RPUSH l a")
			synctest.Sleep(shortOutage)
			inDoubt.do("INCR n")
			unsent.Send("ECHO before\r\nINCR n\r\nECHO after\r\nINCR n\r\n")
			subscriber.do("SUBSCRIBE c")
			if synctest.Sleep(time.Second); stop {
				testutil.OK(t, r.server.Shutdown(t.Context()))
			}
			inDoubt.Want(outcomeUnknown + loading)
			if stop {
				unsent.wantEnd("$6\r\nbefore\r\n")
			} else {
				unsent.Want("$6\r\nbefore\r\n" + loading + "$5\r\nafter\r\n" + loading)
				reconnected := r.dial()
				reconnected.do("INCR n")
				reconnected.Want(loading)
			}
			subscriber.wantEnd("")
			r.endAfter(0)
			r.direct().do("EXISTS n", ":0")
		})
	}
}

// TestClosingEndsWait checks that a waiting command does not keep a connection open that the server closes. A node
// closes connections to make Sentinel clients look for another node.
func TestClosingEndsWait(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "follower")
		c := r.dial("DEL n")
		r.beginAndNotice()
		c.do("INCR n")
		synctest.Sleep(shortOutage)
		r.dial("CLIENT KILL TYPE normal")
		r.endAfter(shortOutage / 2)
		c.wantEnd("")
		r.dial().do("EXISTS n", ":0")
	})
}

// TestFailureWithoutOutage checks that a command does not wait if the store fails only that command.
func TestFailureWithoutOutage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := fronttest.NewSlow(t)
		srv, err := resp.New(resp.Config{Store: s, OutageWait: time.Hour})
		testutil.OK(t, err)
		go func() {
			for {
				select {
				case call := <-s.Calls:
					call.End <- map[string]error{"unreadable": wire.Disconnected}[call.Key]
				case <-t.Context().Done():
					return
				}
			}
		}()
		c := pushClient{fronttest.Host(t, srv)()}.prepare("SET k v")
		c.do("GET unreadable")
		c.Want(storeFailed)
		c.do("GET k", "v")
	})
}
