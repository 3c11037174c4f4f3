package resp_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// longCommand returns the command name with just over 4 MiB of absent keys between the keys first and last.
func longCommand(name, first, last string) string {
	absent := slices.Repeat([]string{strings.Repeat("k", wire.MaxWideKey)}, 1030)
	return command(slices.Concat([]string{name, first}, absent, []string{last})...)
}

func TestLongDelete(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const tooLong = "-LIMIT a command has up to 65536 arguments and 4 MiB here"
		var log testutil.Buffer
		_, addr := start(t, resp.Config{Password: "pw", Logger: slog.New(slog.NewTextHandler(&log, nil))})
		stranger := fronttest.Dial(t, addr)
		stranger.Send("*70000\r\n$3\r\nDEL\r\n")
		stranger.Want("-ERR Protocol error: unauthenticated multibulk length\r\n")

		c := dialPush(t, addr, "AUTH pw", "SELECT 1", "MSET a 1 b 1 c 1")
		c.Send("MULTI\r\n" + longCommand("DEL", "a", "b"))
		c.do("exec", "+OK", "+QUEUED", tooLong)
		c.Send(longCommand("MGET", "a", "b") + longCommand("secret", "a", "b"))
		c.do("", tooLong, tooLong)
		for _, size := range []int{wire.MaxWideKey, wire.MaxLongValue} {
			c.Send(longCommand("UNLINK", "a", strings.Repeat("k", size+1)))
			if got := c.next(); !strings.HasPrefix(got, "-LIMIT") {
				t.Errorf("got %q for a key of over %d bytes, want LIMIT", got, size)
			}
		}
		c.Send(longCommand("unlink", "a", "b"))
		c.do("KEYS *", ":2", "c")
		c.Send("CLIENT REPLY SKIP\r\n" + longCommand("DEL", "a", "c"))
		c.do("DBSIZE", ":0")

		for _, name := range []string{"del", "mget", "unknown", "unlink"} {
			if !strings.Contains(log.String(), "code=LIMIT command="+name+" ") {
				t.Errorf("the log does not name %s", name)
			}
		}
	})
}

func TestLongDeleteReturnsItsMemory(t *testing.T) {
	withBudget(t, resp.Limits{}, func(t *testing.T, b *budget.Budget, addr string) {
		c := dialPush(t, addr, "SET k 1")
		half := "*70001\r\n$3\r\nDEL\r\n" + strings.Repeat("$1\r\nk\r\n", 20000)
		c.Send(half + strings.Repeat("$1\r\nk\r\n", 50000))
		c.do("EXISTS k", "-LIMIT this command needs more memory than the server's -memory-limit allows", ":1")

		leaver := dialPush(t, addr)
		leaver.Send(half)
		testutil.Eventually(t, "the keys are charged", func() bool { return b.Requests.Used() > 1<<20 })
		leaver.Close()
		c.do("EXISTS k", ":1")
	})
}

// TestLongDeleteOutlastsItsTimeout uses a store that needs three quarters of the timeout for each commit.
func TestLongDeleteOutlastsItsTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		c := pushClient{serveInBubble(t, s)()}.prepare("MSET a 1 b 1")
		s.beforeCommit.Store(new(func([]wire.Part) error {
			time.Sleep(1500 * time.Millisecond)
			return nil
		}))
		c.Send(longCommand("DEL", "a", "b"))
		c.do("DBSIZE", ":2", ":0")
	})
}

func TestLongDeleteFailsHalfway(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		c := pushClient{serveInBubble(t, s)()}.prepare("MSET a 1 b 1")
		before := s.commits.Load()
		s.beforeCommit.Store(new(func([]wire.Part) error {
			if s.commits.Load() > before {
				return wire.Denied
			}
			return nil
		}))
		c.Send(longCommand("DEL", "a", "b"))
		c.do("", "-INDOUBT no answer from the store: the change may still take effect")
		c.do("KEYS *", "b")
	})
}

func TestLongDeleteInAnOutage(t *testing.T) {
	testutil.Large(t)
	onEveryServer(t, func(t *testing.T, r *outageRig) {
		c := r.dial("MSET a 1 b 1")
		r.beginAndNotice()
		c.Send(longCommand("DEL", "a", "b"))
		if got, _ := c.repliesWithin(2500 * time.Millisecond); !strings.HasPrefix(got, "-UNAVAILABLE") {
			t.Errorf("got %q within the timeout, want UNAVAILABLE", got)
		}
		r.endAfter(time.Second)
		c.Send(longCommand("DEL", "a", "b"))
		c.do("", ":2")
	}, likeDaemons, keepConnections)
}

func TestDeleteTakesTheLargestReplyOfKeys(t *testing.T) {
	testutil.Large(t)
	for _, test := range []struct{ keys, size int }{{250_000, 50}, {8174, wire.MaxWideKey}} {
		_, addr := start(t, resp.Config{})
		c := dialPush(t, addr)
		keys := make([]string, test.keys+1)
		for i := range keys {
			keys[i] = fmt.Sprintf("%0*d", test.size, i)
		}
		for chunk := range slices.Chunk(keys, 500) {
			c.do("MSET "+strings.Join(chunk, " v ")+" v", "+OK")
		}
		c.do("KEYS *", "-LIMIT the answer would be too large: ask for fewer keys at a time")
		c.do("DEL "+keys[0], ":1")
		c.do("DEL "+c.ask("KEYS *"), fmt.Sprint(":", test.keys))
	}
}

func TestLongDeleteHasALimit(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	c := dialPush(t, addr, "SET a 1")
	c.do("DEL a"+strings.Repeat(" "+strings.Repeat("k", wire.MaxWideKey), 8200),
		"-LIMIT DEL and UNLINK take up to 32 MiB of keys here")
	c.do("EXISTS a", ":1")
}
