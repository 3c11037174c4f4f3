package resp_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestStreamsLikeRedis checks that the stream commands give the replies recorded from redis-server.
func TestStreamsLikeRedis(t *testing.T) { fronttest.Recorded(t, testStreamsLikeRedis) }

func testStreamsLikeRedis(t *testing.T) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/reference/differences.md"))
	testutil.OK(t, err)
	_, ours := start(t, resp.Config{AllowFlush: true})
	theirs := fronttest.RealRedis(t, "")
	fronttest.Compare(t, "testdata/streams.txt", string(docs), theirs, fronttest.Redis(ours, "", false),
		fronttest.Redis(ours, "", true))
}

// TestStreamWait checks that clients blocked in XREAD and XREADGROUP receive a new entry, whether it is added through
// the same server or through another server with the same store. It also checks that deleting the group or the stream
// unblocks consumers with an error.
func TestStreamWait(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, here := start(t, resp.Config{Store: m})
		_, there := start(t, resp.Config{Store: m})
		entry := func(id string) string {
			return "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n" + id + "\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n"
		}
		for _, addr := range []string{here, there} {
			other := fronttest.Dial(t, addr)
			other.Send(command("DEL", "s") + command("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM") +
				command("XGROUP", "CREATE", "s", "h", "$") + command("XADD", "s", "1-0", "a", "b") +
				command("XGROUP", "SETID", "s", "g", "$") + command("XGROUP", "SETID", "s", "h", "$"))
			other.Line()
			other.Want("+OK\r\n+OK\r\n$3\r\n1-0\r\n+OK\r\n+OK\r\n")
			var clients []fronttest.Client
			for i, ask := range []string{
				// This client blocks first, but waits for an entry that is added later. It must not delay the other
				// clients.
				"XREAD BLOCK 0 STREAMS s 5",
				// Give stream s an explicit ID instead of "$", so that the result does not depend on when the server
				// handles the command.
				"XREAD BLOCK 0 STREAMS none s $ 1-0",
				"XREAD BLOCK 0 STREAMS s 1-0",
				"XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
				"XREADGROUP GROUP h c BLOCK 0 STREAMS s >",
			} {
				c := fronttest.Dial(t, here)
				c.Send(command(strings.Fields(ask)...))
				waitForBlocked(t, here, i+1)
				clients = append(clients, c)
			}
			other.Send(command("XADD", "s", "2-0", "a", "b"))
			other.Want("$3\r\n2-0\r\n")
			for _, c := range clients[1:] {
				c.Want(entry("2-0"))
			}
			clients[1].Send(command("XREADGROUP", "GROUP", "h", "c", "BLOCK", "0", "STREAMS", "s", ">"))
			clients[2].Send(command("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"))
			waitForBlocked(t, here, 3)
			other.Send(command("XGROUP", "DESTROY", "s", "h"))
			other.Want(":1\r\n")
			clients[1].Want("-NOGROUP the consumer group this client was blocked on no longer exists\r\n")
			other.Send(command("DEL", "s"))
			other.Want(":1\r\n")
			clients[2].Want("-UNBLOCKED the stream key no longer exists\r\n")
			other.Send(command("XADD", "s", "6-0", "a", "b"))
			other.Want("$3\r\n6-0\r\n")
			clients[0].Want(entry("6-0"))
			waitForBlocked(t, here, 0)
		}
	})
}

// TestGroupDeliversEachEntryOnce checks that 20 consumers of one group, blocked on two servers, each get a different
// entry when 20 entries are added atomically.
func TestGroupDeliversEachEntryOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, here := start(t, resp.Config{Store: m})
		_, there := start(t, resp.Config{Store: m})
		p := fronttest.Dial(t, here)
		p.Send(command("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"))
		p.Want("+OK\r\n")
		var consumers []fronttest.Client
		for i := range 20 {
			addr := []string{here, there}[i%2]
			c := fronttest.Dial(t, addr)
			c.Send(command("XREADGROUP", "GROUP", "g", fmt.Sprint(i), "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">"))
			waitForBlocked(t, addr, i/2+1)
			consumers = append(consumers, c)
		}
		add := command("MULTI")
		for i := range consumers {
			add += command("XADD", "s", fmt.Sprint(i+10), "a", "b")
		}
		p.Send(add + command("EXEC"))
		read := make(map[string]bool)
		for _, c := range consumers {
			c.Want("*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$4\r\n")
			read[c.Line()] = true
			c.Want("*2\r\n$1\r\na\r\n$1\r\nb\r\n")
		}
		if len(read) != len(consumers) {
			t.Errorf("want %d distinct entries, got %v", len(consumers), read)
		}
	})
}

// TestStreamTimes checks that the server generates time-based entry IDs and reports delivery times.
func TestStreamTimes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		synctest.Sleep(time.Until(time.UnixMilli(1e12))) // From then on, times have 13 digits.
		_, addr := start(t, resp.Config{})
		p := fronttest.Dial(t, addr)
		for range 3 {
			p.Send(command("XADD", "s", "*", "a", "b"))
			p.Line()
			if id := p.Line(); !regexp.MustCompile(`^\d{13}-\d+$`).MatchString(strings.TrimSpace(id)) {
				t.Errorf("got ID %q, want the form ms-seq", id)
			}
		}
		p.Send(command("XGROUP", "CREATE", "s", "g", "0") +
			command("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">") +
			command("XCLAIM", "s", "g", "d", "0", "0-1") + command("XPENDING", "s", "g", "-", "+", "10") +
			command("XINFO", "STREAM", "s", "FULL") + command("XINFO", "CONSUMERS", "s", "g") + command("QUIT"))
		got := regexp.MustCompile(`\d{13}(-\d+)?`).ReplaceAllString(p.Rest(), "T")
		for _, want := range []string{"$1\r\nc\r\n:", "$9\r\nseen-time\r\n:T\r\n", "$9\r\npel-count\r\n:3\r\n",
			"$7\r\npending\r\n*3\r\n*4\r\n$15\r\nT\r\n$1\r\nc\r\n:T\r\n:1\r\n", "$4\r\nidle\r\n:"} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is missing from %q", want, got)
			}
		}
	})
}

// TestManyStreams checks that an XREAD that names one large flat stream 30,000 times is rejected instead of running
// for minutes.
func TestManyStreams(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, addr := start(t, resp.Config{Store: fronttest.Narrow(m)})
		p := fronttest.Dial(t, addr)
		p.Send(command("XADD", "s", "1", "a", strings.Repeat("v", 900<<10)))
		p.Want("$3\r\n1-0\r\n")
		p.Send(command(strings.Fields("XREAD STREAMS" + strings.Repeat(" s", 30000) + strings.Repeat(" 0", 30000))...))
		p.Want("-LIMIT these streams are too large: name each only once\r\n")
	})
}

// TestLargestStream checks that an XADD that would grow a stream beyond Config.MaxValue is rejected and changes
// nothing.
func TestLargestStream(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{MaxValue: 1000})
		p := fronttest.Dial(t, addr)
		large := strings.Repeat("a", 600)
		p.Send(command("XADD", "s", "1", "a", large) + command("XADD", "s", "2", "a", large) + command("XLEN", "s") +
			command("XADD", "s", "MAXLEN", "1", "2", "a", large) + command("XLEN", "s"))
		p.Want(fmt.Sprint("$3\r\n1-0\r\n", "-LIMIT this collection would be too large for one key here\r\n:1\r\n",
			"$3\r\n2-0\r\n:1\r\n"))
	})
}
