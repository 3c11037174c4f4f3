package resp_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

const collectionFull = "-LIMIT this collection would be too large for one key here\r\n"

// startWithRecords starts a server and connects to it. The records are written directly to its store, so they may
// exceed cfg.MaxValue. The store does not support pages, so all collections are flat.
func startWithRecords(t *testing.T, cfg resp.Config, records map[string]wire.Record) fronttest.Client {
	t.Helper()
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	for key, r := range records {
		_, err := m.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, Key: []byte(key), Record: r}})
		testutil.OK(t, err)
	}
	cfg.Store = fronttest.Narrow(m)
	_, addr := start(t, cfg)
	return fronttest.Dial(t, addr)
}

// expectResponse sends a command whose arguments are separated by spaces, and checks the response.
func expectResponse(c fronttest.Client, line, want string) {
	c.Helper()
	c.Send(command(strings.Fields(line)...))
	c.Want(want)
}

// fillCollection grows a collection to its size limit. It repeatedly sends the command in args with one more element
// appended. The element's size is halved from 2 MiB down to 1 byte.
func fillCollection(c fronttest.Client, args ...string) {
	c.Helper()
	for size := 2 << 20; size > 0; size /= 2 {
		c.Send(command(append(args, strings.Repeat("x", size))...))
		if strings.HasPrefix(c.Line(), "$") {
			c.Line()
		}
	}
}

// paddedStream returns a stream record of exactly size bytes. Its first entry is padding and has been read by the
// consumer group "g". The entries 2-0 to 9-0 are unread.
func paddedStream(size int) wire.Record {
	build := func(padding int) []byte {
		s := new(collection.Stream)
		s.Add(collection.ID{MS: 1}, [][]byte{[]byte("k"), make([]byte, padding)})
		for ms := uint64(2); ms <= 9; ms++ {
			s.Add(collection.ID{MS: ms}, [][]byte{[]byte("k"), []byte("v")})
		}
		s.AddGroup(&collection.Group{Name: []byte("g"), Last: collection.ID{MS: 1}, Read: 1})
		return s.Value()
	}
	padding := size - 200
	return wire.Record{Type: wire.TypeStream, Value: build(padding + size - len(build(padding)))}
}

// deliveredEntries returns the expected XREADGROUP reply for the entries with the IDs first-0 to last-0 of a stream
// built by paddedStream.
func deliveredEntries(key string, first, last int) string {
	all := fmt.Sprintf("*1\r\n*2\r\n$%d\r\n%s\r\n*%d\r\n", len(key), key, last-first+1)
	for ms := first; ms <= last; ms++ {
		all += "*2\r\n$3\r\n" + strconv.Itoa(ms) + "-0\r\n*2\r\n$1\r\nk\r\n$1\r\nv\r\n"
	}
	return all
}

func TestGroupReadsFullStream(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, limit := range []int{1000, wire.MaxLongValue} {
			c := startWithRecords(t, resp.Config{MaxValue: limit}, map[string]wire.Record{
				"s": paddedStream(min(limit, 3967<<10))})
			expectResponse(c, "XADD s 10 k v", collectionFull)
			expectResponse(c, "XREADGROUP GROUP g worker STREAMS s >", deliveredEntries("s", 2, 9))
			expectResponse(c, "XACK s g 2", ":1\r\n")
			expectResponse(c, "XDEL s 2", ":1\r\n")
			expectResponse(c, "XTRIM s MINID 2", ":1\r\n")
			expectResponse(c, "XADD s 10 k v", "$4\r\n10-0\r\n")
		}
	})
}

func TestGroupReadDeliversWhatFits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startWithRecords(t, resp.Config{}, map[string]wire.Record{
			"tight": paddedStream(wire.MaxLongValue - collection.MaxReadOverhead - len("w") - 25),
			"full":  paddedStream(wire.MaxLongValue),
			"a":     paddedStream(3 << 20),
			"b":     paddedStream(3 << 20),
		})
		expectResponse(c, "XREADGROUP GROUP g w STREAMS tight >", deliveredEntries("tight", 2, 3))
		expectResponse(c, "XREADGROUP GROUP g w STREAMS full >", collectionFull)
		expectResponse(c, "XDEL full 9", ":1\r\n")

		// Streams a and b together exceed the size limit of one commit, so each XREADGROUP delivers from only one
		// stream.
		expectResponse(c, "XREADGROUP GROUP g w STREAMS a b > >", deliveredEntries("a", 2, 9))
		expectResponse(c, "XREADGROUP GROUP g w STREAMS a b > >", deliveredEntries("b", 2, 9))
	})
}

func TestMoveFromFullList(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startWithRecords(t, resp.Config{}, nil)
		expectResponse(c, "RPUSH jobs a", ":1\r\n")
		expectResponse(c, "RPUSH work "+strings.Repeat("x", 100<<10), ":1\r\n")
		fillCollection(c, "RPUSH", "jobs")
		expectResponse(c, "RPUSH jobs more", collectionFull)
		expectResponse(c, "LMOVE jobs work LEFT RIGHT", "$1\r\na\r\n")
	})
}

// TestShrinkOversizedValue checks that a collection above the size limit can still be renamed, given a TTL and shrunk.
// Such a value exists if an older release stored it or MaxValue was lowered.
func TestShrinkOversizedValue(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for limit, size := range map[int]int{100: 1000, wire.MaxLongValue: wire.MaxLongValue - 100} {
			elements := []collection.Element{{Key: make([]byte, size)}, {Key: []byte("a")}, {Key: []byte("b")}}
			for name, kind := range map[string]wire.Type{"RPOP k": wire.TypeList, "SREM k b": wire.TypeSet,
				"ZREM k b": wire.TypeSortedSet, "HDEL k b": wire.TypeHash} {
				c := startWithRecords(t, resp.Config{MaxValue: limit}, map[string]wire.Record{
					"old": {Type: kind, Value: collection.Make(kind, elements)}})
				expectResponse(c, "RENAME old k", "+OK\r\n")
				expectResponse(c, "EXPIRE k 10000", ":1\r\n")
				if kind != wire.TypeList {
					expectResponse(c, name, ":1\r\n")
					continue
				}
				expectResponse(c, name, "$1\r\nb\r\n")
				expectResponse(c, "RPUSH k b", collectionFull)
				expectResponse(c, "RPOPLPUSH k k", "$1\r\na\r\n")
			}
		}
	})
}
