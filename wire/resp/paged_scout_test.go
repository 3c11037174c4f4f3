package resp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// TestTransactionReadsPagesTogether runs one command per element of a large collection, in a transaction or script, at
// a server that has no pages in its cache. Each element is so large that it has its own page.
func TestTransactionReadsPagesTogether(t *testing.T) {
	const elements, maxRoundTrips = 200, 90
	padding := strings.Repeat("x", 1000)
	// In these templates, # stands for the number of an element, and ~ for the padding.
	expand := func(template string, i int) string {
		return strings.NewReplacer("#", fmt.Sprint(i), "~", padding).Replace(template)
	}
	transact := func(c pushClient, template string) string {
		var queued strings.Builder
		for i := range elements {
			queued.WriteString(command(strings.Fields(expand(template, i))...))
		}
		c.Send("MULTI\r\n" + queued.String() + "EXEC\r\n")
		c.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", elements))
		return c.next()
	}
	testutil.Bubble(t, func(t *testing.T) {
		r := newOutageRig(t, "proxy")
		c, leader := r.dial(), r.direct()
		for _, test := range []struct{ fill, each, reply string }{
			{"HSET hash # #~", "HGET hash #", "#~"},
			{"SADD set #~", "SISMEMBER set #~", ":1"},
			{"ZADD zset # #~", "ZRANK zset #~", ":#"},
			{"RPUSH list #~", "LINDEX list #", "#~"},
			{"XADD stream #-1 f ~", "XRANGE stream #-1 #-1", "#-1 f ~"},
			{"HSET counters #~ #", "HINCRBY counters #~ 0", ":#"},
			{"HSET deleted # ~", "HDEL deleted #", ":1"},
		} {
			transact(leader, test.fill)
			var got string
			n := r.roundTrips(func() { got = transact(c, test.each) })
			if n > maxRoundTrips {
				t.Errorf("%s: took %d round trips, want at most %d", test.each, n, maxRoundTrips)
			}
			var want []string
			for i := range elements {
				want = append(want, expand(test.reply, i))
			}
			if got != strings.Join(want, " ") {
				t.Errorf("%s: got the wrong replies %.80q", test.each, got)
			}
		}

		transact(leader, "HSET scripted # ~")
		const script = `for i = 0, redis.call('HLEN', KEYS[1]) - 1 do
				redis.call('INCRBY', 'total', redis.call('HSTRLEN', KEYS[1], i))
			end
			return redis.call('GET', 'total')`
		n := r.roundTrips(func() { c.eval(script, "scripted", fmt.Sprint(elements*len(padding))) })
		if n > maxRoundTrips {
			t.Errorf("the script took %d round trips, want at most %d", n, maxRoundTrips)
		}
	})
}
