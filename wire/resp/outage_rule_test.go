package resp_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests which commands wait through an outage. An outage lasts until the test ends it, so a reply that the
// test reads before then belongs to a command that has not waited.

// sendAll sends commands, which are separated by semicolons, as one pipeline.
func (c pushClient) sendAll(commands string) {
	c.Send(strings.ReplaceAll(commands, ";", "\r\n") + "\r\n")
}

// dialWorkers returns a client of database 1, in which a worker has blocked.
func (r *outageRig) dialWorkers() pushClient { return r.dial("SELECT 1", "BLPOP none 0.01") }

// repliesWithin reports whether the server sends anything in the time d, on the fake clock. It consumes one line.
func (c pushClient) repliesWithin(d time.Duration) (line string, ok bool) {
	c.SetReadDeadline(time.Now().Add(d))
	defer c.SetReadDeadline(time.Now().Add(time.Hour))
	for b := make([]byte, 1); !strings.HasSuffix(line, "\n"); line += string(b) {
		if _, err := c.Read(b); err != nil {
			return line, false
		}
	}
	return line, true
}

// wantSoon checks the next replies, each of which has one line and must come within about the request timeout.
func (c pushClient) wantSoon(replies string) {
	c.Helper()
	for want := range strings.Lines(replies) {
		if got, _ := c.repliesWithin(3 * time.Second); got != want {
			c.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestWhichCommandsWait(t *testing.T) {
	const queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		r.dialWorkers()
		r.dial("SELECT 2", "SUBSCRIBE c")
		var waiting []func()
		cases := []struct{ db, commands, soon, late string }{
			{"0", "GET s", storeFailed, ""},
			{"0", "LPUSH l a", notExecuted, ""},
			{"0", "PUBLISH c m", notExecuted, ""},
			{"1", "GET s", loading, ""},
			{"1", "INCR s", loading, ""},
			{"1", "SETBIT s 1 1", loading, ""},
			{"1", "PFADD s a", loading, ""},
			{"1", "EXPIRE s 5", loading, ""},
			{"1", "MULTI;INCR s;LPUSH l a;EXEC", queued + loading, ""},
			{"1", "MULTI;GET s;DEL l;EXEC", queued + loading, ""},
			{"1", "LPUSH l a", "", ":1"},
			{"1", "MULTI;HSET h f v;EXPIRE h 500;EXEC", queued, ":1 :1"},
			{"2", "SCARD s", loading, ""},
			{"2", "PUBLISH other m", "", ":0"},
		}
		var clients []pushClient
		for _, c := range cases {
			clients = append(clients, r.dial("SELECT "+c.db, "EXISTS s"))
		}
		worker := r.dial("SELECT 1", "HSET worker state busy")
		r.beginAndNotice()
		worker.do("EXPIRE worker 500")
		for i, c := range cases {
			clients[i].sendAll(c.commands)
			if c.late != "" {
				waiting = append(waiting, func() { clients[i].do("", c.late) })
			}
		}
		for i, c := range cases {
			clients[i].wantSoon(c.soon)
		}
		reconnected := r.dial("SELECT 1")
		reconnected.do("SADD set a")
		r.endAfter(shortOutage)
		for _, check := range waiting {
			check()
		}
		worker.do("", ":1")
		reconnected.do("EXISTS s", ":1", ":0")
		if n := refusals(r.server)["UNAVAILABLE"]; n != 11 {
			t.Errorf("%d refusals are counted as UNAVAILABLE, want 11", n)
		}
	}, likeDaemons, keepConnections)
}

func refusals(s *resp.Server) map[string]uint64 {
	all, stats := make(map[string]uint64), s.Stats()
	stats.EachRefusal(func(code string, n uint64) { all[code] = n })
	return all
}

// TestSharedConnectionInOutage checks a connection that carries both sessions and jobs, as in Node.js. Replies are sent
// in order, so the jobs must not keep the sessions waiting.
func TestSharedConnectionInOutage(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, c := range []struct{ job, queued string }{
		{"LPUSH l a", ""},
		{"MULTI;LPUSH l a;EXEC", "+OK\r\n+QUEUED\r\n"},
	} {
		onEveryServer(t, func(t *testing.T, r *outageRig) {
			shared := r.dialWorkers()
			r.beginAndNotice()
			shared.sendAll(c.job)
			shared.wantSoon(c.queued)
			synctest.Sleep(shortOutage)
			shared.do("SET session v")
			shared.wantSoon(loading + loading)
			r.endAfter(0)
			shared.do("EXISTS session l", ":0")
		}, likeDaemons)
	}
}

// TestStringIsNotResentWithJob checks that a write to a string is not resent because it could share a commit with a
// command that waits.
func TestStringIsNotResentWithJob(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy", likeDaemons)
		c := r.dialWorkers()
		r.armed.Store(true)
		c.sendAll("LPUSH l a;INCR n")
		c.wantSoon(outcomeUnknown + outcomeUnknown)
	})
}

// TestRepeatedCommandIsExecuted checks that a command is not refused for resembling a write that is in doubt.
func TestRepeatedCommandIsExecuted(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		impatient, other := r.dial("SET page old"), r.dial("GET page")
		r.armed.Store(true)
		impatient.do("GETDEL page")
		synctest.Sleep(shortOutage / 2)
		impatient.Close()
		synctest.Wait()
		other.do("GETDEL page")
		r.endAfter(0)
		other.do("", "$-1")
	})
}

func TestWorkerIsForgotten(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := fronttest.NewRemote(t)
		var down atomic.Bool
		s.Before = func(bool) error { return map[bool]error{true: wire.Disconnected}[down.Load()] }
		srv, err := resp.New(resp.Config{Store: s, QueueWait: time.Minute})
		testutil.OK(t, err)
		connect := fronttest.Host(t, srv)
		pushClient{connect()}.prepare("BLPOP none 0.01").Close()
		down.Store(true)
		for _, waits := range []bool{true, false} {
			synctest.Sleep(3 * time.Minute)
			c := pushClient{connect()}
			c.do("HGET session data")
			if got, replied := c.repliesWithin(3 * time.Second); replied == waits {
				t.Errorf("got %q; want a wait: %t", got, waits)
			}
		}
	})
}

// TestReplicaRoleEndsWithTheOutage checks that only a client that takes the server for a replica is disconnected, and
// only after its reply.
func TestReplicaRoleEndsWithTheOutage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		misled, other := r.dial("DEL n"), r.dial("INFO replication")
		r.beginAndNotice()
		misled.prepare("INFO replication").do("INCR n")
		r.endAfter(shortOutage)
		misled.do("", ":1")
		if rest := misled.Rest(); rest != "" {
			t.Errorf("got %q before the end of the connection", rest)
		}
		other.do("PING", "+PONG")
	})
}
