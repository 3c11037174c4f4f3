package resp_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestTransactionReadsPagesTogether runs one command per element of a large collection, in a transaction, at a
// server that has no pages in its cache. Each element is so large that it has its own page.
func TestTransactionReadsPagesTogether(t *testing.T) {
	testutil.LargeButRaced(t)
	const elements, maxRoundTrips = 200, 90
	padding := strings.Repeat("x", 1000)
	// In these templates, # stands for the number of an element, and ~ for the padding.
	expand := func(template string, i int) string {
		return strings.NewReplacer("#", fmt.Sprint(i), "~", padding).Replace(template)
	}
	transact := func(c pushClient, template string) string {
		var commands []string
		for i := range elements {
			commands = append(commands, command(strings.Fields(expand(template, i))...))
		}
		return c.transact(commands...)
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
	})
}

// transact executes the encoded commands in a transaction, and returns the reply to EXEC.
func (c pushClient) transact(commands ...string) string {
	c.Send("MULTI\r\n" + strings.Join(commands, "") + "EXEC\r\n")
	c.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", len(commands)))
	return c.next()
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

// randomScoutedCommands returns the encoded commands of a transaction that uses the collections of fillScouted.
func randomScoutedCommands(random *rand.Rand) (commands []string) {
	templates := []string{ // The sign @ stands for the number of an element, and ~ for the padding.
		"HGET hash @",
		"HSETNX hash @ new",
		"HDEL hash @",
		"HINCRBY hash @ 1",
		"ZRANK zset @~",
		"ZINCRBY zset 7 @~",
		"LSET list @ new~",
		"LMOVE list taken LEFT RIGHT",
		"PUBLISH news @",
		"EVAL redis.call('INCRBY','misses',1-redis.call('HEXISTS','hash',@)) 0",
	}
	for range 100 {
		element := fmt.Sprint(1 + random.IntN(scoutedElements))
		expand := strings.NewReplacer("@", element, "~", strings.Repeat("x", 1000))
		line := expand.Replace(templates[random.IntN(len(templates))])
		commands = append(commands, command(strings.Fields(line)...))
	}
	return commands
}

// TestGuessedRepliesLeaveNoTrace runs random transactions on a store in memory, for which the engine never scouts, and
// on a blocking store. Their results, messages and data must be the same.
func TestGuessedRepliesLeaveNoTrace(t *testing.T) {
	observe := func(t *testing.T, s store.Records, commands []string) []string {
		fillScouted(pushClient{serveInBubble(t, s)()})
		connect := serveInBubble(t, s) // This server has no pages in its cache.
		c, subscriber := pushClient{connect()}, pushClient{connect()}.prepare("SUBSCRIBE news")
		seen := []string{c.transact(commands...)}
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
			commands := randomScoutedCommands(rand.New(rand.NewPCG(seed, 0)))
			blocking := newSpyStore(t)
			withEvents := struct {
				*spyStore
				store.Feed
			}{blocking, blocking.memory}
			got, want := observe(t, withEvents, commands), observe(t, newSpyStore(t).memory, commands)
			if !slices.Equal(got, want) {
				t.Errorf("got %.30q, want %.30q", got, want)
			}
			blocking.pages()
		})
	}
}

// readLengths returns the encoded commands that read the length of every field of the hash of fillScouted.
func readLengths() (commands []string) {
	for i := range scoutedElements {
		commands = append(commands, command("HSTRLEN", "hash", fmt.Sprint(i+1)))
	}
	return commands
}

// A scanCountingStore counts the scans of its keys.
type scanCountingStore struct {
	*spyStore
	scans atomic.Int64
}

func (s *scanCountingStore) Scan(ctx context.Context, db uint8, cursor uint64, count int,
	prefix []byte) ([]store.Found, uint64, error) {
	s.scans.Add(1)
	return s.spyStore.Scan(ctx, db, cursor, count, prefix)
}

// TestScriptsGetNoGuessedReplies runs a script that has a slow branch for a missing field. No field is missing.
func TestScriptsGetNoGuessedReplies(t *testing.T) {
	script := []string{command("EVAL", `for i = 1, redis.call('HLEN', KEYS[1]) do
			if not redis.call('HGET', KEYS[1], i) then redis.call('KEYS', '*') end
		end
		return 'done'`, "1", "hash")}
	testutil.Bubble(t, func(t *testing.T) {
		s := &scanCountingStore{spyStore: newSpyStore(t)}
		fillScouted(pushClient{serveInBubble(t, s)()})
		for _, commands := range [][]string{script, slices.Concat(readLengths()[:60], script)} {
			got := pushClient{serveInBubble(t, s)()}.transact(commands...)
			if scans := s.scans.Swap(0); scans > 0 || !strings.HasSuffix(got, "done") {
				t.Errorf("%d commands: got %.50q after %d scans, want no scans", len(commands), got, scans)
			}
		}
	})
}

func TestScoutingResumesAfterAScript(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		fillScouted(pushClient{serveInBubble(t, s.memory)()})
		commands := append([]string{command("EVAL", "return 1", "0")}, readLengths()...)
		pushClient{serveInBubble(t, s)()}.transact(commands...)
		if n := s.reads.Load(); n > scoutedElements/2 {
			t.Errorf("took %d reads for %d pages", n, scoutedElements)
		}
	})
}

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
		got := pushClient{serveInBubble(t, s)()}.transact(readLengths()...)
		if strings.Count(got, ":1100") != scoutedElements {
			t.Errorf("got %q, want only the new lengths", got)
		}
	})
}

func TestScoutingReportsALostPage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		writer := pushClient{serveInBubble(t, s)()}
		fillScouted(writer)
		writer.do("DEL zset list", ":2")
		_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoErase, DB: codec.PageDB(0), Key: []byte(s.pages()[0])}})
		testutil.OK(t, err)
		c := pushClient{serveInBubble(t, s)()}
		if got := c.transact(readLengths()...); !strings.Contains(got, "-DAMAGED") {
			t.Errorf("got %q, want DAMAGED", got)
		}
	})
}
