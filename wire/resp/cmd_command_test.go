package resp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// keyExamples holds the arguments for the commands whose keys or key flags depend on a keyword, or that
// accept more arguments than in Redis 7.0.
var keyExamples = map[string][]string{
	"set":        {"k v", "k v GET"},
	"bitfield":   {"k GET u8 0", "k SET u8 0 1", "k INCRBY u8 0 1"},
	"sort":       {"k", "k STORE destination"},
	"xread":      {"STREAMS a b 0 0"},
	"zrank":      {"k member"},
	"zrevrank":   {"k member"},
	"xreadgroup": {"GROUP g c STREAMS a b 0 0"},
}

// keyFlagQueries returns requests of COMMAND GETKEYSANDFLAGS for each command and subcommand that has keys, according
// to the server of p. The map's key is the command's name.
func keyFlagQueries(t *testing.T, p *syncClient) map[string][][]string {
	queries := map[string][][]string{}
	for _, name := range p.list("COMMAND", "LIST") {
		start := append([]string{"COMMAND", "GETKEYSANDFLAGS"}, strings.Split(name, "|")...)
		for _, args := range keyExamples[name] {
			queries[name] = append(queries[name], slices.Concat(start, strings.Fields(args)))
		}
		// Try ever fewer arguments, until their number suits the command. An argument may be read as a count of keys.
		for count := 8; count > 0 && queries[name] == nil; count-- {
			query := slices.Concat(start, slices.Repeat([]string{"2"}, count))
			if !strings.HasPrefix(p.do(query...), "-") {
				queries[name] = [][]string{query}
			}
		}
	}
	if len(queries) <= len(keyExamples) {
		t.Fatal("found no keys without an example")
	}
	return queries
}

// TestEveryKeyHasFlags checks that no command lacks its key flags. It also covers the commands that Redis 7.0 lacks.
func TestEveryKeyHasFlags(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := startAt(t, resp.Config{}, "unix")
		p := dialSync(t, addr)
		for name, queries := range keyFlagQueries(t, p) {
			for _, query := range queries {
				if strings.Contains(p.do(query...), "*0()") {
					t.Errorf("a key of %s has no flags. Add the command to commandsByKeyFlags.", name)
				}
			}
		}
	})
}

// TestKeyFlagsLikeRedis checks that each command has the same keys and key flags as in redis-server.
func TestKeyFlagsLikeRedis(t *testing.T) {
	testutil.Large(t)
	our, their := startWithRedis(t)
	ours, theirs := dialSync(t, our), dialSync(t, their)
	for name, queries := range keyFlagQueries(t, ours) {
		if slices.Contains(notInRedis70, name) {
			continue
		}
		for _, query := range queries {
			if got, want := ours.do(query...), theirs.do(query...); got != want {
				t.Errorf("%q: got %s, but redis-server has %s. If Redis 7.0 lacks the command, add it to "+
					"notInRedis70. Otherwise correct its keys, or its entry in commandsByKeyFlags.", query, got, want)
			}
		}
	}
}
