package resp_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// This file tests scripts that loop over SCAN and its relatives; see readahead.go in package command.

// scanLoop returns a script that scans the keys that match ARGV[1], and runs the Lua code body after each step. body
// can use the variables step and keys. The script returns the number of keys. It fails if it gets a key twice, or gets
// far more keys in one step than the default COUNT.
func scanLoop(body string) string {
	return `local cursor, seen, total, step = '0', {}, 0, 0
	repeat
		local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1])
		local keys = page[2]
		assert(#keys <= 40, 'a step is too large')
		for _, key in ipairs(keys) do
			assert(not seen[key], 'a key came twice')
			seen[key] = true
		end
		cursor, total, step = page[1], total + #keys, step + 1
		` + body + `
	until cursor == '0'
	return total`
}

// storeWithKeys returns a store with the keys k0, k1 and so on.
func storeWithKeys(t *testing.T, n int) *interleavedStore {
	s := newInterleavedStore(t)
	for i := range n {
		s.write(t, "", fmt.Sprint("k", i))
	}
	return s
}

func TestScanLoopReadsAhead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := storeWithKeys(t, 5000)
		c := s.dial(t)
		for pattern, want := range map[string]string{"*": "5000", "k49??": "100", "*7": "500", "none": "0"} {
			scans := make(chan struct{}, 5000)
			s.always("Scan", func() { scans <- struct{}{} })
			c.check(pattern, c.do("EVAL", scanLoop(""), "0", pattern), want)
			if len(scans) > 20 {
				t.Errorf("%s: the loop sent %d scans to the store, want at most 20", pattern, len(scans))
			}
		}
	})
}

func TestScanLoopSeesItsOwnWrites(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		// After step 17, many keys have been read ahead.
		const rest = `redis.call('KEYS', '*')`
		for _, test := range []struct{ name, body, want string }{
			{"delete each step", `if #keys > 0 then redis.call('DEL', unpack(keys)) end`, "500"},
			{"overwrite all", `if step == 17 then for _, k in ipairs(` + rest + `) do redis.call('SET', k, 1) end end`,
				"500"},
			{"delete all", `if step == 17 then total = 0 redis.call('DEL', unpack(` + rest + `)) end`, "0"},
			{"expire all", `if step == 17 then total = 0
			for _, k in ipairs(` + rest + `) do redis.call('EXPIRE', k, 0) end end`, "0"},
			{"flush", `if step == 17 then total = 0 redis.call('FLUSHDB') end`, "0"},
			{"other database", `if step == 17 then total = 0 redis.call('SELECT', 1) end`, "0"},
			{"other pattern", `if step == 17 then total = 0 ARGV[1] = 'none' end`, "0"},
			{"create", `if step == 17 then
				for i = 1, 500 do redis.call('SET', 'new' .. i, 1) end
				seen.from, total = cursor, 0
			elseif cursor == '0' then
				total = total - #redis.call('SCAN', seen.from, 'COUNT', 10000)[2]
			end`, "0"},
		} {
			c := storeWithKeys(t, 500).dial(t)
			script := scanLoop(test.body)
			c.check(test.name, c.do("EVAL", script, "0", "*"), test.want)
		}
	})
}

// TestScanLoopSeesWriteAtItsCursor deletes only the first buffered key, whose position is the cursor itself.
func TestScanLoopSeesWriteAtItsCursor(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		script := scanLoop(`if step == 17 then
		for i = 2, #ARGV do
			if ARGV[i] == cursor then redis.call('DEL', 'k' .. i - 2) end
		end
	end`)
		args := []string{"EVAL", script, "0", "*"}
		for i := range 500 {
			args = append(args, fmt.Sprint(scanorder.Position(fmt.Sprint("k", i))))
		}
		c := storeWithKeys(t, 500).dial(t)
		c.check("the loop", c.do(args...), "499")
		c.check("DBSIZE", c.do("DBSIZE"), "499")
	})
}

// TestScanLoopWithRandomWrites compares each step with KEYS, which uses no read-ahead. The script reads so many keys
// that its first run becomes a scouting run, which is rolled back. Its first commit then conflicts with another write.
func TestScanLoopWithRandomWrites(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		const script = `math.randomseed(tonumber(KEYS[1]))
	local function randomKey() return 'k' .. math.random(0, #ARGV - 1) end
	local cursor = '0'
	repeat
		local page = redis.call('SCAN', cursor)
		local from, to, want = tonumber(cursor), tonumber(page[1]), {}
		for _, key in ipairs(redis.call('KEYS', '*')) do
			local position = tonumber(ARGV[key:sub(2) + 1])
			if position >= from and (position < to or to == 0) then want[#want + 1] = key end
		end
		table.sort(want)
		table.sort(page[2])
		assert(table.concat(want) == table.concat(page[2]), 'a step is outdated')
		for _, key in ipairs(want) do redis.call('DEL', key) end
		local writes = {'SET', 'DEL', 'RENAME', 'COPY', 'SADD'}
		redis.pcall(writes[math.random(#writes)], randomKey(), randomKey())
		cursor = page[1]
	until cursor == '0'
	return 'done'`
		for seed := range 10 {
			s := storeWithKeys(t, 150)
			args := []string{"EVAL", script, "1", strconv.Itoa(seed)}
			for i := range 200 {
				args = append(args, fmt.Sprint(scanorder.Position(fmt.Sprint("k", i))))
			}
			c := s.dial(t)
			s.once("Commit", func() { s.write(t, "k1", "k199") })
			c.check(fmt.Sprint("seed ", seed), c.do(args...), "done")
		}
	})
}

func TestScanLoopIsRetriedAfterAnotherWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := storeWithKeys(t, 500)
		c := s.dial(t)
		s.once("Commit", func() { s.write(t, "k1", "a", "b", "c") })
		script := scanLoop(`if #keys > 0 then redis.call('DEL', unpack(keys)) end`)
		c.check("the loop", c.do("EVAL", script, "0", "*"), "502")
		c.check("DBSIZE", c.do("DBSIZE"), "0")
	})
}

// An ownCursorStore is a custom store whose cursors are not positions in distcache's scan order.
type ownCursorStore struct{ *interleavedStore }

func (s ownCursorStore) Scan(ctx context.Context, db uint8, cursor uint64, count int,
	prefix []byte) ([]store.Found, uint64, error) {
	found, next, err := s.Keyspace.Scan(ctx, db, 2*cursor, count, prefix)
	return found, next / 2, err
}

func TestScanLoopKeepsTheCursorsOfACustomStore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := storeWithKeys(t, 500)
		s.noKeySet = true
		c := replyClient{serveInBubble(t, ownCursorStore{s})()}
		script := scanLoop(`if step == 17 then redis.call('SCAN', 0) end`)
		c.check("the loop", c.do("EVAL", script, "0", "*"), "500")
	})
}

func TestCollectionScanLoopReadsAhead(t *testing.T) {
	testutil.LargeButRaced(t)
	const elements = 3000
	const loop = `local cursor, total = '0', 0
		repeat
			local page = redis.call(ARGV[1], KEYS[1], cursor)
			assert(#page[2] <= 20, 'a step is too large')
			cursor, total = page[1], total + #page[2]
		until cursor == '0'
		return total`
	for scan, add := range map[string]string{"HSCAN": "HSET", "SSCAN": "SADD", "ZSCAN": "ZADD"} {
		testutil.RunBubble(t, scan, func(t *testing.T) {
			s := newSpyStore(t)
			args := []string{add, "k"}
			for i := range elements {
				args = append(args, strconv.Itoa(i), fmt.Sprintf("%0200d", i))
			}
			replyClient{serveInBubble(t, s.memory)()}.do(args...)
			c := replyClient{serveInBubble(t, s)()} // This server has no pages in its cache.
			c.check("the loop", c.do("EVAL", loop, "1", "k", scan), strconv.Itoa(2*elements))
			if n := s.reads.Load(); n > 60 {
				t.Errorf("the loop sent %d requests to the store, want at most 60", n)
			}
		})
	}
}
