package workload

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
)

// keysDB is the number of the Redis database in which the KEYS and DBSIZE commands are tested. Those tests assume that
// no key is ever deleted from it.
const keysDB = 3

// seatScript creates the key ARGV[1]..ARGV[2] unless there is already a key with the prefix ARGV[1].
const seatScript = "if #redis.call('KEYS', ARGV[1]..'*') > 0 then return 0 end " +
	"redis.call('SET', ARGV[1]..ARGV[2], 1) return 1"

// seatRound checks that KEYS sees current data inside a Lua script. Three clients concurrently run a script that
// creates a key only if KEYS finds no key with a given prefix. All their keys have that prefix, so at most one client
// may succeed.
func seatRound(c *client) bool {
	c.db = keysDB
	var answered, admitted atomic.Int32
	c.spawn(3, func(c *client, i int) {
		if got, err := c.do(c.nearby(), command{"EVAL", seatScript, 0, c.key + ":", i}); err == nil {
			answered.Add(1)
			if got.text == "1" {
				admitted.Add(1)
			}
		}
	})()
	if n := admitted.Load(); n > 1 || n == 0 && answered.Load() == 3 {
		c.Fail(Phantom, "%s: a script that admits one client admitted %d", c.key, n)
	}
	return answered.Load() > 1
}

// dbsizeRound checks that DBSIZE is consistent within a transaction. Several clients each run a transaction that calls
// DBSIZE, creates a key and calls DBSIZE again. No key is ever deleted, so each transaction must see the size grow, and
// no two transactions may see the same initial size.
func dbsizeRound(c *client) bool {
	c.db = keysDB
	sizes := make([]int, 3)
	c.spawn(len(sizes), func(c *client, i int) {
		key := fmt.Sprint(c.key, ":", i)
		got, err := c.do(c.nearby(),
			multi(command{"DBSIZE"}, command{"SET", key, 1}, command{"KEYS", key}, command{"DBSIZE"})...)
		if err != nil {
			return
		}
		before, _ := strconv.Atoi(got.items[0].text)
		sizes[i], _ = strconv.Atoi(got.items[3].text)
		if sizes[i] != before+1 || len(got.items[2].items) != 1 {
			c.Fail(Phantom, "%s: DBSIZE, SET, KEYS, DBSIZE in a transaction returned %v", key, got.items)
		}
	})()
	sizes = slices.DeleteFunc(sizes, func(n int) bool { return n == 0 })
	slices.Sort(sizes)
	if len(slices.Compact(slices.Clone(sizes))) < len(sizes) {
		c.Fail(Phantom, "%s: transactions that each created a key counted %v keys", c.key, sizes)
	}
	return len(sizes) > 1
}

// renameRound renames a key several times. KEYS must always find it under exactly one name.
func renameRound(c *client) bool {
	c.db = keysDB
	name := func(i int) string { return fmt.Sprint(c.key, ":", i) }
	if _, err := c.do(c.home, command{"SET", name(0), 1}); err != nil {
		return false
	}
	var answered atomic.Bool
	stop := c.repeat(2, func(c *client) {
		e := c.nearby()
		if got, err := c.do(e, command{"KEYS", c.key + ":*"}); err == nil {
			answered.Store(true)
			if len(got.items) != 1 {
				c.Fail(Phantom, "KEYS at %s during RENAME returned %v", e.Name, got.texts())
			}
		}
	})
	for i := range 10 {
		if _, err := c.do(c.home, command{"RENAME", name(i), name(i + 1)}); err != nil {
			break
		}
		c.pause()
	}
	stop()
	return answered.Load()
}
