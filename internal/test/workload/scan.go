package workload

import (
	"fmt"
	"slices"
	"sync/atomic"
)

const (
	scanDB       = 6  // scanDB is the database of the scan workload, in which nobody else creates keys.
	scanKeys     = 40 // keys that exist at any time of a round
	scanRenames  = 8  // keys that are renamed during a round
	scanSearches = 3  // clients that search for a key, more than may read on at one server
)

// scanLoopScript loops over SCAN for the pattern ARGV[1], and returns the names of the keys that it finds. After step
// ARGV[2] it deletes the keys that it has not reached, so no later step may return a key. It counts those keys as
// found, and restores them in the end.
const scanLoopScript = `local found, isFound, deleted = {}, {}, {}
local cursor, steps = '0', 0
repeat
	local step = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 2)
	for _, key in ipairs(step[2]) do
		table.insert(found, key)
		isFound[key] = true
	end
	cursor, steps = step[1], steps + 1
	if steps == tonumber(ARGV[2]) then
		for _, key in ipairs(redis.call('KEYS', ARGV[1])) do
			if not isFound[key] then table.insert(deleted, key) end
		end
		if #deleted > 0 then redis.call('DEL', unpack(deleted)) end
	end
until cursor == '0'
for _, key in ipairs(deleted) do
	redis.call('SET', key, 1)
	table.insert(found, key)
end
return found`

// scanRound checks the read-ahead of a script that loops over SCAN. While another client renames keys, the loop must
// find each key under exactly one name. It must not find a key that the script itself has deleted. Clients run their
// own loops meanwhile; see searchKey.
func scanRound(c *client) bool {
	c.db = scanDB
	const renamed = ":renamed"
	var keys []string
	fill, cleanUp := command{"MSET"}, command{"DEL"}
	for i := range scanKeys {
		key := fmt.Sprintf("%s:%02d", c.key, i)
		keys = append(keys, key)
		fill = append(fill, key, 1)
		cleanUp = append(cleanUp, key, key+renamed)
	}
	defer func() { _, _ = c.do(c.nearby(), cleanUp) }()
	if _, err := c.do(c.home, fill); err != nil {
		return false
	}
	isSameKey := func(found, key string) bool { return found == key || found == key+renamed }
	var answered atomic.Bool
	stop := c.repeat(1, func(c *client) {
		e := c.nearby()
		deleteAfter := c.rng.IntN(scanKeys) // Half of the loops end before this step, and so only read.
		got, err := c.do(e, command{"EVAL", scanLoopScript, 0, c.key + ":*", deleteAfter})
		if err != nil {
			return
		}
		answered.Store(true)
		found := slices.Sorted(slices.Values(got.texts()))
		if !slices.EqualFunc(found, keys, isSameKey) {
			c.Fail(Phantom, "a SCAN loop at %s that deletes after step %d found %v", e.Name, deleteAfter, found)
		}
	})
	defer c.spawn(scanSearches, func(c *client, i int) { c.searchKey(keys[scanRenames+i]) })()
	for _, key := range keys[:scanRenames] {
		_, _ = c.do(c.home, command{"RENAME", key, key + renamed}) // The check accepts either outcome.
		c.pause()
	}
	stop()
	return answered.Load()
}

// searchKey checks that a loop over SCAN finds key, which exists throughout. Most steps match nothing, so they read
// beyond their COUNT.
func (c *client) searchKey(key string) {
	for cursor := "0"; ; {
		step, err := c.do(c.nearby(), command{"SCAN", cursor, "MATCH", key, "COUNT", 1})
		if err != nil || slices.Contains(step.items[1].texts(), key) {
			return
		}
		cursor = step.items[0].text
		if cursor == "0" {
			c.Fail(Phantom, "a client's SCAN loop missed %s", key)
			return
		}
	}
}
