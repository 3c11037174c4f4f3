package resp_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestStreamsLikeRedis compares the commands for streams with the recorded answers of redis-server.
func TestStreamsLikeRedis(t *testing.T) { fronttest.Recorded(t, testStreamsLikeRedis) }

func testStreamsLikeRedis(t *testing.T) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/frontends.md"))
	testutil.OK(t, err)
	_, ours := start(t, resp.Config{AllowFlush: true})
	theirs := fronttest.RealRedis(t, "")
	fronttest.Compare(t, "testdata/streams.txt", string(docs), theirs, fronttest.Redis(ours, "", false),
		fronttest.Redis(ours, "", true))
}

// TestStreamWait has clients wait for entries that others add on the same server, and on another one with the same
// store. All who wait get them, and a group's consumers each get their own.
func TestStreamWait(t *testing.T) {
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
			"XREAD BLOCK 0 STREAMS s 5",          // who came first has nothing to hear yet
			"XREAD BLOCK 0 STREAMS none s $ 1-0", // the last entry when it asks, whenever the server hears of it
			"XREAD BLOCK 0 STREAMS s 1-0",
			"XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
			"XREADGROUP GROUP h c BLOCK 0 STREAMS s >",
		} {
			c := fronttest.Dial(t, here)
			c.Send(command(strings.Fields(ask)...))
			blockedCall(t, here, i+1)
			clients = append(clients, c)
		}
		other.Send(command("XADD", "s", "2-0", "a", "b"))
		other.Want("$3\r\n2-0\r\n")
		for _, c := range clients[1:] {
			c.Want(entry("2-0"))
		}
		clients[1].Send(command("XREADGROUP", "GROUP", "h", "c", "BLOCK", "0", "STREAMS", "s", ">"))
		clients[2].Send(command("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"))
		blockedCall(t, here, 3)
		other.Send(command("XGROUP", "DESTROY", "s", "h"))
		other.Want(":1\r\n")
		clients[1].Want("-NOGROUP the consumer group this client was blocked on no longer exists\r\n")
		other.Send(command("DEL", "s"))
		other.Want(":1\r\n")
		clients[2].Want("-UNBLOCKED the stream key no longer exists\r\n")
		other.Send(command("XADD", "s", "6-0", "a", "b"))
		other.Want("$3\r\n6-0\r\n")
		clients[0].Want(entry("6-0"))
		blockedCall(t, here, 0)
	}
}

// TestGroupDeliversEachEntryOnce has many consumers of a group wait at two servers for entries that come at one moment. Each gets one.
func TestGroupDeliversEachEntryOnce(t *testing.T) {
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
		blockedCall(t, addr, i/2+1)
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
		t.Errorf("%d consumers have read %v", len(consumers), read)
	}
}

// TestStreamTimes has the server give IDs, and tell when an entry was delivered.
func TestStreamTimes(t *testing.T) {
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	for range 3 {
		p.Send(command("XADD", "s", "*", "a", "b"))
		p.Line()
		if id := p.Line(); !regexp.MustCompile(`^\d{13}-\d+$`).MatchString(strings.TrimSpace(id)) {
			t.Errorf("the ID is %q", id)
		}
	}
	p.Send(command("XGROUP", "CREATE", "s", "g", "0") + command("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">") +
		command("XCLAIM", "s", "g", "d", "0", "0-1") + command("XPENDING", "s", "g", "-", "+", "10") +
		command("XINFO", "STREAM", "s", "FULL") + command("XINFO", "CONSUMERS", "s", "g") + command("QUIT"))
	got := regexp.MustCompile(`\d{13}(-\d+)?`).ReplaceAllString(p.Rest(), "T")
	for _, want := range []string{"$1\r\nc\r\n:", "$9\r\nseen-time\r\n:T\r\n", "$9\r\npel-count\r\n:3\r\n",
		"$7\r\npending\r\n*3\r\n*4\r\n$15\r\nT\r\n$1\r\nc\r\n:T\r\n:1\r\n", "$4\r\nidle\r\n:"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
}

// TestManyStreams has one large stream read again and again, which is refused before it takes long.
func TestManyStreams(t *testing.T) {
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	p.Send(command("XADD", "s", "1", "a", strings.Repeat("v", 900<<10)))
	p.Want("$3\r\n1-0\r\n")
	p.Send(command(strings.Fields("XREAD STREAMS" + strings.Repeat(" s", 30000) + strings.Repeat(" 0", 30000))...))
	p.Want("-ERR these streams are too large: name each only once\r\n")
}

// TestLargestStream has a stream grow until it has no room. What is refused changes nothing.
func TestLargestStream(t *testing.T) {
	_, addr := start(t, resp.Config{MaxValue: 1000})
	p := fronttest.Dial(t, addr)
	large := strings.Repeat("a", 600)
	p.Send(command("XADD", "s", "1", "a", large) + command("XADD", "s", "2", "a", large) + command("XLEN", "s") +
		command("XADD", "s", "MAXLEN", "1", "2", "a", large) + command("XLEN", "s"))
	p.Want(fmt.Sprint("$3\r\n1-0\r\n", "-ERR this collection would be too large for one key here\r\n:1\r\n",
		"$3\r\n2-0\r\n:1\r\n"))
}
