package memcache_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// connect starts a server for the store s and returns a client of its database db. It must be called inside a
// synctest bubble.
func connect(t *testing.T, s store.Records, db uint8) fronttest.Client {
	srv, err := memcache.New(memcache.Config{Store: s, AllowFlush: true})
	testutil.OK(t, err)
	return fronttest.Host(t, fronttest.InDatabase(srv, db))()
}

// TestVersionFromASharedCommit checks that gets returns the correct CAS token when it is committed in the same batch as
// the set that wrote the key.
func TestVersionFromASharedCommit(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		s := fronttest.NewRemote(t)
		c := connect(t, s, db)
		c.Send("set a 0 0 1\r\nA\r\nset b 0 0 1\r\nB\r\ngets a\r\n")
		c.Want("STORED\r\nSTORED\r\nVALUE a 0 1 ")
		version := c.Line()
		c.Want("A\r\nEND\r\n")
		if n := s.Requests.Load(); n != 2 {
			t.Errorf("got %d store requests, want 2 (one read and one commit)", n)
		}
		c.Send("cas a 0 0 1 " + version + "\r\nC\r\ncas a 0 0 1 " + version + "\r\nD\r\n")
		c.Want("STORED\r\nEXISTS\r\n")
	})
}

// TestPipelineMatchesSingleCommands checks that random pipelined commands get the same responses whether they are
// batched or executed one at a time, in any database. One of the keys initially holds a Redis list.
func TestPipelineMatchesSingleCommands(t *testing.T) {
	const maxValue = 100
	tooLarge := strings.Repeat("x", maxValue+1)
	formats := []string{"set K 1 0 1\r\n1", "add K 2 0 1\r\n2", "replace K 3 0 1\r\nx", "append K 0 0 1\r\n4",
		"prepend K 0 0 1\r\n5", "cas K 0 0 1 1\r\n6", "set K 0 -1 1\r\n7", "get K", "get a b c", "delete K", "incr K 1",
		"decr K 1", "touch K 0", "gat 0 K", "mg K", "mg K s f v", "ms K 1 F9 s\r\n8", "md K", "md K C1", "ma K N0 v",
		"mg K N0", "mg K N0 T0 v", "md K x", "ms K 1 MA N0 s\r\n9", "set K 0 0 101\r\n" + tooLarge,
		"ms K 101 C1\r\n" + tooLarge, "add K 0 0 101\r\n" + tooLarge}
	for seed := range uint64(testutil.Times(20, 500)) {
		testutil.RunBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			var pipeline string
			for range 100 {
				key := string(rune('a' + rng.IntN(3)))
				pipeline += strings.Replace(formats[rng.IntN(len(formats))], " K", " "+key, 1) + "\r\n"
			}
			run := func(s store.Records, data store.Keyspace, db uint8) string {
				_, err := data.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte("c"),
					Record: wire.Record{Type: wire.TypeList}}})
				testutil.OK(t, err)
				srv, err := memcache.New(memcache.Config{Store: s, MaxValue: maxValue})
				testutil.OK(t, err)
				c := fronttest.Host(t, fronttest.InDatabase(srv, db))()
				c.Send(pipeline + "quit\r\n")
				return c.Rest()
			}
			local := func(db uint8) string {
				s := fronttest.NewRemote(t).Keyspace
				return run(s, s, db)
			}
			remote := func(db uint8) string {
				s := fronttest.NewRemote(t)
				return run(s, s.Keyspace, db)
			}
			want := local(0)
			for name, got := range map[string]string{
				"batched":                           remote(0),
				"batched in another database":       remote(otherDB),
				"one at a time in another database": local(otherDB),
			} {
				if got != want {
					t.Errorf("%s: sent %q\ngot  %q\nwant %q", name, pipeline, got, want)
				}
			}
		})
	}
}
