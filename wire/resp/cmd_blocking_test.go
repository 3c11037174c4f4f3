package resp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// waitForBlocked waits until the server at addr reports exactly n blocked clients.
func waitForBlocked(t *testing.T, addr string, n int) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprint(n, " clients wait"), func() bool {
		c := fronttest.Dial(t, addr)
		defer c.Close()
		c.Send(command("INFO", "clients") + command("QUIT"))
		return strings.Contains(c.Rest(), fmt.Sprintf("blocked_clients:%d\r\n", n))
	})
}

// TestWait checks that blocking pops on lists and sorted sets return once data is added, through the same server or
// through another server with the same store. It also checks timeouts and invalid arguments.
func TestWait(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, here := start(t, resp.Config{Store: m})
		_, there := start(t, resp.Config{Store: m})
		for _, c := range []struct{ ask, fill, want string }{
			{"BLPOP none l 0", "RPUSH l a b", "*2\r\n$1\r\nl\r\n$1\r\na\r\n"},
			{"BRPOP l 0", "RPUSH l a b", "*2\r\n$1\r\nl\r\n$1\r\nb\r\n"},
			{"BLMOVE l m LEFT RIGHT 0", "RPUSH l a b", "$1\r\na\r\n"},
			{"BRPOPLPUSH l m 0", "RPUSH l a b", "$1\r\nb\r\n"},
			{"BLMPOP 0 2 none l LEFT COUNT 2", "RPUSH l a b", "*2\r\n$1\r\nl\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n"},
			{"BZPOPMIN z 0", "ZADD z 2 b 1 a", "*3\r\n$1\r\nz\r\n$1\r\na\r\n$1\r\n1\r\n"},
			{"BZPOPMAX z 0", "ZADD z 2 b 1 a", "*3\r\n$1\r\nz\r\n$1\r\nb\r\n$1\r\n2\r\n"},
			{"BZMPOP 0 1 z MIN", "ZADD z 2 b 1 a", "*2\r\n$1\r\nz\r\n*1\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"},
			{"BLPOP l 0.01", "", "*-1\r\n"},
			{"BLMOVE l m LEFT RIGHT 0.01", "", "*-1\r\n"},
			{"BLPOP l -1", "", "-ERR timeout is negative\r\n"},
			{"BLMOVE a b UP DOWN 0", "", "-ERR syntax error\r\n"},
			{"BLPOP " + strings.Repeat("k", 4096) + " " + strings.Repeat("k ", 5000) + "l 0", "RPUSH l a b",
				"*2\r\n$1\r\nl\r\n$1\r\na\r\n"},
			{"BLPOP l x", "", "-ERR timeout is not a float or out of range\r\n"},
		} {
			for _, addr := range []string{here, there} {
				client, other := fronttest.Dial(t, here), fronttest.Dial(t, addr)
				other.Send(command("DEL", "l", "m", "z") + command("PING"))
				other.Line()
				other.Want("+PONG\r\n")
				client.Send(fronttest.RESP(&fronttest.Conversation{Send: []string{c.ask, "PING"}}))
				if c.fill != "" {
					waitForBlocked(t, here, 1)
					other.Send(command(strings.Fields(c.fill)...))
					other.Want(":2\r\n")
				}
				client.Want(c.want + "+PONG\r\n")
			}
		}
	})
}

// TestBlockedClientsAreServedInOrder checks that blocked clients are served in arrival order, and that no element is
// popped for a client that has disconnected.
func TestBlockedClientsAreServedInOrder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		var clients []fronttest.Client
		for i := range 4 {
			c := fronttest.Dial(t, addr)
			c.Send(command("BLPOP", "l", "0"))
			waitForBlocked(t, addr, i+1)
			clients = append(clients, c)
		}
		clients[1].Close()
		waitForBlocked(t, addr, 3)
		other := fronttest.Dial(t, addr)
		for i, c := range clients {
			if i == 1 {
				continue
			}
			other.Send(command("RPUSH", "l", fmt.Sprint(i)))
			other.Want(":1\r\n")
			c.Want(fmt.Sprintf("*2\r\n$1\r\nl\r\n$1\r\n%d\r\n", i))
		}
		other.Send(command("LLEN", "l") + command("MULTI") + command("BLPOP", "l", "0") + command("EXEC"))
		other.Want(":0\r\n+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n")
		waitForBlocked(t, addr, 0)
	})
}

// TestStopWhileWaiting checks that Shutdown does not wait for a client that is blocked without a timeout, and that the
// client gets no reply.
func TestStopWhileWaiting(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, addr := start(t, resp.Config{})
		client := fronttest.Dial(t, addr)
		client.Send(command("BLPOP", "l", "0") + command("PING"))
		waitForBlocked(t, addr, 1)
		testutil.OK(t, s.Shutdown(t.Context()))
		if got := client.Rest(); got != "" {
			t.Errorf("got reply %q, want none", got)
		}
	})
}

// TestUnblock checks that CLIENT UNBLOCK ends another client's BLPOP with a timeout reply or an error.
func TestUnblock(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		client, other := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
		for reason, want := range map[string]string{
			"TIMEOUT": "*-1\r\n",
			"ERROR":   "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n",
		} {
			client.Send(command("CLIENT", "ID"))
			id := client.Line()[1:]
			client.Send(command("BLPOP", "l", "0"))
			waitForBlocked(t, addr, 1)
			other.Send(command("CLIENT", "UNBLOCK", id, reason))
			other.Want(":1\r\n")
			client.Want(want)
			waitForBlocked(t, addr, 0)
			other.Send(command("CLIENT", "UNBLOCK", id))
			other.Want(":0\r\n")
		}
	})
}

// TestWaitingIsNotSlow checks that time spent blocked is excluded from a command's reported latency. Otherwise BLPOP
// would always appear to be the slowest command.
func TestWaitingIsNotSlow(t *testing.T) { testutil.Bubble(t, testWaitingIsNotSlow) }

func testWaitingIsNotSlow(t *testing.T) {
	const wait = 20 * time.Millisecond
	times := make(chan time.Duration, 1)
	_, addr := start(t, resp.Config{Observe: func(_ string, _ wire.Status, took time.Duration) { times <- took }})
	c := fronttest.Dial(t, addr)
	c.Send(fmt.Sprintf("BLPOP l %v\r\n", wait.Seconds()))
	c.Want("*-1\r\n")
	if took := <-times; took >= wait {
		t.Errorf("got latency %v, want less than the time spent blocked", took)
	}
}
