package resp_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// BenchmarkSession compares HGETALL of a ten-field hash, as stored by Spring Session, with GET of a string of the same
// size.
func BenchmarkSession(b *testing.B) {
	fields, answer := []string{"HSET", "session"}, "*20\r\n"
	for i := range 10 {
		name, value := fmt.Sprint("sessionAttr:name", i), strings.Repeat("v", 45)
		fields = append(fields, name, value)
		answer += fmt.Sprintf("$%d\r\n%s\r\n$%d\r\n%s\r\n", len(name), name, len(value), value)
	}
	value := strings.Repeat("v", len(answer)-len("$700\r\n\r\n"))
	for _, c := range []struct{ name, ask, answer string }{
		{"get", command("GET", "string"), fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)},
		{"hgetall", command("HGETALL", "session"), answer},
	} {
		for _, depth := range []int{1, 100} {
			b.Run(fmt.Sprintf("%s/%d", c.name, depth), func(b *testing.B) {
				_, addr := start(b, resp.Config{})
				p := fronttest.Dial(b, addr)
				p.Send(command(fields...) + command("SET", "string", value))
				p.Want(":10\r\n+OK\r\n")
				requests, answers := []byte(strings.Repeat(c.ask, depth)), make([]byte, len(c.answer)*depth)
				b.ReportAllocs()
				for n := 0; n < b.N; n += depth {
					_, err := p.Write(requests)
					testutil.OK(b, err)
					_, err = io.ReadFull(p, answers)
					testutil.OK(b, err)
				}
				if !strings.HasPrefix(string(answers), c.answer) {
					b.Fatalf("got %q", answers)
				}
			})
		}
	}
}

// TestCollectionsLikeRedis checks that the hash, list, set and sorted set commands give the replies recorded from
// redis-server.
func TestCollectionsLikeRedis(t *testing.T) { fronttest.Recorded(t, testCollectionsLikeRedis) }

func testCollectionsLikeRedis(t *testing.T) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/reference/differences.md"))
	testutil.OK(t, err)
	_, ours := start(t, resp.Config{AllowFlush: true})
	theirs := fronttest.RealRedis(t, "")
	fronttest.Compare(t, "testdata/collections.txt", string(docs), theirs, fronttest.Redis(ours, "", false),
		fronttest.Redis(ours, "", true))
}

// TestManySets checks that a SUNION that names one large set 60,000 times is rejected instead of running for minutes.
func TestManySets(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		p := fronttest.Dial(t, addr)
		p.Send(command("SADD", "s", strings.Repeat("v", 900<<10)))
		p.Want(":1\r\n")
		all := []string{"SUNION"}
		for range 60000 {
			all = append(all, "s")
		}
		p.Send(command(all...))
		p.Want("-LIMIT these sets are too large: combine fewer at a time\r\n")
	})
}

// TestLargestCollection checks that a command that would grow a collection beyond Config.MaxValue is rejected and
// changes nothing.
func TestLargestCollection(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{MaxValue: 1000})
		p := fronttest.Dial(t, addr)
		refused := "-LIMIT this collection would be too large for one key here\r\n"
		p.Send(command("RPUSH", "l", strings.Repeat("a", 900)) + command("RPUSH", "l", strings.Repeat("b", 100)) +
			command("LLEN", "l") + command("SADD", "s", strings.Repeat("a", 600)) +
			command("SADD", "t", strings.Repeat("b", 600)) + command("SUNIONSTORE", "u", "s", "t") +
			command("EXISTS", "u"))
		p.Want(":1\r\n" + refused + ":1\r\n:1\r\n:1\r\n" + refused + ":0\r\n")
	})
}
