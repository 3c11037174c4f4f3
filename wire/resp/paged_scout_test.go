package resp_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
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

// scoutedElements is the size of the collections that fillScouted creates. Each of their elements has its own page.
const scoutedElements = 120

func fillScouted(c pushClient) {
	c.eval(fmt.Sprintf(`local padding = string.rep('x', 1000)
		for i = 1, %d do
			redis.call('HSET', 'hash', i, i .. padding)
			redis.call('ZADD', 'zset', i, i .. padding)
			redis.call('RPUSH', 'list', i .. padding)
		end
		return 1`, scoutedElements), "hash", ":1")
}

// randomScoutedScript returns a script whose result, writes and messages all depend on the replies that it gets.
func randomScoutedScript(random *rand.Rand) string {
	steps := []string{ // The sign @ stands for the number of an element.
		"note(redis.call('HGET', 'hash', @))",
		"note(redis.call('HSETNX', 'hash', @, digest))",
		"note(redis.call('HDEL', 'hash', @))",
		"note(redis.pcall('HINCRBY', 'hash', @, 1))",
		"if redis.call('HEXISTS', 'hash', @) == 0 then note(redis.call('INCR', 'misses')) end",
		"note(redis.call('ZRANK', 'zset', @ .. padding))",
		"note(redis.call('ZINCRBY', 'zset', 7, @ .. padding))",
		"note(redis.pcall('LSET', 'list', @, digest .. padding))",
		"for i = 1, 3 do note(redis.call('LMOVE', 'list', 'taken', 'LEFT', 'RIGHT')) end",
		"redis.call('PUBLISH', 'news', digest)",
	}
	script := `local digest, padding = '', string.rep('x', 1000)
		local function note(reply) digest = redis.sha1hex(digest .. cjson.encode(reply)) end `
	for range 100 {
		element := fmt.Sprint(1 + random.IntN(scoutedElements))
		script += strings.ReplaceAll(steps[random.IntN(len(steps))], "@", element) + "\n"
	}
	return script + `for _, scan in ipairs({{'HSCAN', 'hash'}, {'SCAN'}}) do
			local size, at = 0, #scan + 1
			scan[at] = '0'
			repeat
				local reply = redis.call(unpack(scan))
				scan[at], size = reply[1], size + #table.concat(reply[2])
			until scan[at] == '0'
			note(size)
		end
		while redis.call('LLEN', 'list') > 50 do note(redis.call('RPOP', 'list')) end
		return digest`
}

// TestGuessedRepliesLeaveNoTrace runs random scripts on a store in memory, for which the engine never scouts, and on a
// blocking store. Their results, messages and data must be the same.
func TestGuessedRepliesLeaveNoTrace(t *testing.T) {
	observe := func(t *testing.T, s store.Records, script string) []string {
		fillScouted(pushClient{serveInBubble(t, s)()})
		connect := serveInBubble(t, s) // This server has no pages in its cache.
		c, subscriber := pushClient{connect()}, pushClient{connect()}.prepare("SUBSCRIBE news")
		c.eval(script, "hash")
		seen := []string{c.next()}
		if strings.HasPrefix(seen[0], "-") {
			t.Fatalf("the script failed: %s", seen[0])
		}
		c.do("PUBLISH news end", ":1")
		for seen[len(seen)-1] != "message news end" {
			seen = append(seen, subscriber.next())
		}
		readHash := strings.Join(bulk("HMGET", "hash", 1, scoutedElements+1, 0), " ")
		for _, read := range []string{readHash, "ZRANGE zset 0 -1 WITHSCORES", "LRANGE list 0 -1", "LRANGE taken 0 -1",
			"GET misses"} {
			c.do(read)
			seen = append(seen, c.next())
		}
		return seen
	}
	for seed := range uint64(20) {
		testutil.RunBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			if seed >= 2 {
				testutil.Large(t)
			}
			script := randomScoutedScript(rand.New(rand.NewPCG(seed, 0)))
			blocking := newSpyStore(t)
			withEvents := struct {
				*spyStore
				store.Feed
			}{blocking, blocking.memory}
			got, want := observe(t, withEvents, script), observe(t, newSpyStore(t).memory, script)
			if !slices.Equal(got, want) {
				t.Errorf("got %.30q, want %.30q", got, want)
			}
			blocking.pages()
		})
	}
}

// sumOfLengths is a script that reads every field of the hash of fillScouted.
const sumOfLengths = `local sum = 0
	for i = 1, redis.call('HLEN', KEYS[1]) do sum = sum + redis.call('HSTRLEN', KEYS[1], i) end
	return sum`

// TestScoutedPagesAreReplaced rewrites a hash just before the pages that a scouting run has noted are read.
func TestScoutedPagesAreReplaced(t *testing.T) {
	const firstPrefetch = 17 // A run scouts after 16 reads of pages.
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		writer := pushClient{serveInBubble(t, s.memory)()}
		fillScouted(writer)
		reads := 0
		s.beforePageRead.Store(new(func() {
			reads++
			if reads == firstPrefetch {
				writer.eval(`for i = 1, redis.call('HLEN', KEYS[1]) do
					redis.call('HSET', KEYS[1], i, string.rep('y', 1100)) end`, "hash")
				writer.next()
			}
		}))
		pushClient{serveInBubble(t, s)()}.eval(sumOfLengths, "hash", fmt.Sprint(":", 1100*scoutedElements))
	})
}

func TestScoutingReportsALostPage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		writer := pushClient{serveInBubble(t, s)()}
		fillScouted(writer)
		writer.do("DEL zset list", ":2")
		_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoErase, DB: wire.PageDB(0), Key: []byte(s.pages()[0])}})
		testutil.OK(t, err)
		c := pushClient{serveInBubble(t, s)()}
		c.eval(sumOfLengths, "hash")
		if got := c.next(); !strings.HasPrefix(got, "-DAMAGED") {
			t.Errorf("got %q, want DAMAGED", got)
		}
	})
}
