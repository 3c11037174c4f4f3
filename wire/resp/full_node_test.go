package resp_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A fillingNode is a server whose budget shrinks once isFull is set.
type fillingNode struct {
	t       *testing.T
	address string
	isFull  atomic.Bool
}

// roomyBudget is the budget of a node with 256 MiB.
const roomyBudget = 144 << 20

func (n *fillingNode) CommandMemory() int {
	if n.isFull.Load() {
		return budget.MinSize
	}
	return roomyBudget
}

func startFillingNode(t *testing.T, limits resp.Limits) *fillingNode {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	s, err := resp.New(resp.Config{Store: m, Limits: limits})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	n, b := &fillingNode{t: t, address: l.Addr().String()}, budget.New(roomyBudget)
	b.YieldTo(n)
	serve.Of(s).SetBudget(b)
	testutil.Serve(t, l, s)
	return n
}

func (n *fillingNode) connect() *workload.Conn {
	return workload.NewConn(testutil.Dial(n.t, "tcp", n.address), testutil.Timeout)
}

// run executes the commands on c, and fails the test at an error reply.
func (n *fillingNode) run(c *workload.Conn, commands ...[]string) {
	n.t.Helper()
	for _, command := range commands {
		if _, err := c.Do(command...); err != nil {
			n.t.Fatalf("%s: %v", command[0], err)
		}
	}
}

func TestFullNodeMovesTheLargestValue(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const take = "local job = redis.call('lpop', KEYS[1]) redis.call('zadd', KEYS[2], 1, job) return #job"
		n, value := startFillingNode(t, resp.Limits{}), strings.Repeat("x", 4_090_000)
		n.isFull.Store(true)
		n.run(n.connect(), []string{"SET", "page", value}, []string{"APPEND", "page", "y"},
			[]string{"RENAME", "page", "renamed"},
			[]string{"EVAL", "return redis.call('rpush', KEYS[1], ARGV[1])", "1", "delayed", value},
			[]string{"LMOVE", "delayed", "jobs", "LEFT", "RIGHT"}, []string{"EVAL", take, "2", "jobs", "reserved"})
	})
}

func TestFullNodeKeepsLoadedScripts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startFillingNode(t, resp.Limits{})
		c := n.connect()
		var calls [][]string
		for i := range 15 {
			sum, err := c.Do("SCRIPT", "LOAD", fmt.Sprintf("return %d --%010000d", i, 0))
			testutil.OK(t, err)
			calls = append(calls, []string{"EVALSHA", sum, "0"})
		}
		n.isFull.Store(true)
		n.run(c, []string{"SCRIPT", "LOAD", "return 'another'"})
		n.run(c, calls...)
	})
}

// TestTransactionsWaitForPermits checks that open transactions of small commands count toward MaxHeld.
func TestTransactionsWaitForPermits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const clients, commands = 20, 10
		n := startFillingNode(t, resp.Limits{MaxHeld: 1, RequestTimeout: time.Minute})
		var queued, committed atomic.Int32
		mayCommit := make(chan struct{})
		for range clients {
			c := n.connect()
			go func() {
				_, err := c.Do("MULTI")
				for i := 0; i < commands && err == nil; i++ {
					_, err = c.Do("SET", "key", strings.Repeat("x", 3000))
				}
				queued.Add(1)
				<-mayCommit
				if err == nil && c.Send([]string{"EXEC"}) == nil {
					if _, err := c.Receive(); err == nil {
						committed.Add(1)
					}
				}
			}()
		}
		if synctest.Wait(); queued.Load() == 0 || queued.Load() > clients/2 {
			t.Errorf("%d of %d transactions are queued at once", queued.Load(), clients)
		}
		close(mayCommit)
		if synctest.Wait(); committed.Load() != clients {
			t.Errorf("%d of %d transactions have committed", committed.Load(), clients)
		}
	})
}

// TestLargeCommandSkipsTheLine checks that the parser tells a command that is too large for a permit by its header.
func TestLargeCommandSkipsTheLine(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startFillingNode(t, resp.Limits{MaxHeld: 1})
		for range 20 {
			testutil.OK(t, n.connect().Send([]string{"MULTI"}, []string{"SET", "key", strings.Repeat("x", 20_000)}))
		}
		synctest.Wait()
		began := time.Now()
		n.run(n.connect(), []string{"SET", "page", strings.Repeat("x", 100_000)})
		if took := time.Since(began); took > 0 {
			t.Errorf("the command has waited for %v", took)
		}
	})
}
