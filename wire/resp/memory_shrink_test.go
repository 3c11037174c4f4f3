package resp_test

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

const largestValue = 4<<20 - 1024

// fullNode stands for a store whose keys leave only the smallest budget.
type fullNode struct{}

func (fullNode) CommandMemory() int { return budget.MinSize }

// serveOnFullNode starts a server whose budget has shrunk to a 32nd, and returns that budget and the server's address.
func serveOnFullNode(t *testing.T) (*budget.Budget, string) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	limits := resp.Limits{RequestTimeout: testutil.Timeout, MaxHeld: 8 << 20}
	s, err := resp.New(resp.Config{Store: m, MaxValue: largestValue, Limits: limits})
	testutil.OK(t, err)
	b := budget.New(32 * budget.MinSize)
	b.YieldTo(fullNode{})
	serve.Of(s).SetBudget(b)
	l := testutil.Listen(t, "unix")
	testutil.Serve(t, l, s)
	return b, l.Addr().String()
}

func TestFullNodeAdmitsTheLargestCommand(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, addr := serveOnFullNode(t)
		subscriber, c := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
		limit := b.Requests.Limit()
		subscriber.Send("SUBSCRIBE a\r\n")
		subscriber.Want("*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
		if free := b.Requests.Limit() - b.Requests.Used(); free != limit || b.Requests.Used() == 0 {
			t.Errorf("a subscription leaves %d bytes to commands, want all %d", free, limit)
		}
		c.Send(command("SET", "page", strings.Repeat("x", largestValue)))
		c.Want("+OK\r\n")
	})
}

func TestReadBuffersShrinkWithTheBudget(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, addr := serveOnFullNode(t)
		c := fronttest.Dial(t, addr)
		c.Send(command("SET", "page", strings.Repeat("x", 1<<20))[:1<<19])
		testutil.Eventually(t, "the connection borrows from the budget", func() bool { return b.Input.Used() > 0 })
	})
}

func TestIdleConnectionsKeepNoLargeBuffers(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const connections, valueBytes = 16, 1 << 20
		_, addr := serveOnFullNode(t)
		liveBytes := func() int64 {
			runtime.GC()
			runtime.GC() // The second collection empties the pools of buffers.
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}
		chunk := bytes.Repeat([]byte("x"), valueBytes/64)
		before := liveBytes()
		for range connections {
			c := fronttest.Dial(t, addr)
			c.Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$4\r\npage\r\n$%d\r\n", valueBytes))
			testutil.OK(t, c.Stream(chunk, 64))
			c.Send("\r\n")
			c.Want("+OK\r\n")
		}
		if growth := liveBytes() - before; growth > connections*valueBytes {
			t.Errorf("%d idle connections keep %d bytes", connections, growth)
		}
	})
}
