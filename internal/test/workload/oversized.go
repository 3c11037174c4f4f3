package workload

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
)

// This file has the workloads whose commands exceed one ordinary request to the store, and must still be atomic.

// Staged is the name of the workload whose transactions exceed one commit. Its commits have up to 2 MiB.
const Staged = "staged"

// longReadRound checks that an MGET of more than wire.MaxParts keys never sees half of an MSET.
func longReadRound(c *client) bool {
	keys := make([]string, wire.MaxParts+1)
	for i := range keys {
		keys[i] = fmt.Sprintf("%s:%04d", c.key, i)
	}
	first, last := keys[0], keys[len(keys)-1]
	defer c.do(c.nearby(), command{"DEL", first, last})
	const writes = 8
	return c.checkEndsAgree(keys, writes, func(n int) []command { return []command{{"MSET", first, n, last, n}} })
}

// stagedRound checks that a transaction of more than wire.MaxChange bytes is never visible in part.
func stagedRound(c *client) bool {
	const fillers = 5
	const restPauses = 50 // Rest between rounds, so that the large values leave time for the other workloads.
	defer time.Sleep(restPauses * c.Pause)
	first, last := c.key+":first", c.key+":last"
	filler := strings.Repeat("x", wire.MaxChange/fillers+1)
	commands, keys := []command{{"SET", first, 1}}, []string{first, last}
	for i := range fillers {
		key := fmt.Sprint(Staged, ":filler:", i) // All rounds share these keys, so a failed DEL leaves little behind.
		commands, keys = append(commands, command{"SET", key, filler}), append(keys, key)
	}
	commands = multi(append(commands, command{"SET", last, 1})...)
	defer c.do(c.nearby(), commandWithKeys("DEL", keys))
	return c.checkEndsAgree([]string{first, last}, 1, func(int) []command { return commands })
}

// checkEndsAgree sends write(n) for each n from 1 to writes, which must store n in the first and the last of keys.
// Other clients read all keys meanwhile, and must find the same number at both ends, and every acknowledged number.
// checkEndsAgree reports whether a write was acknowledged and then read.
func (c *client) checkEndsAgree(keys []string, writes int, write func(n int) []command) bool {
	var acknowledged atomic.Int64
	var checked atomic.Bool
	mget := commandWithKeys("MGET", keys)
	read := func(c *client) {
		e, least := c.nearby(), int(acknowledged.Load())
		r, err := c.do(e, mget)
		if err != nil {
			return
		}
		first, _ := strconv.Atoi(r.items[0].text) // A missing key counts as 0.
		last, _ := strconv.Atoi(r.items[len(keys)-1].text)
		switch {
		case first != last:
			c.Fail(NotSerializable, "%s at %s: MGET returned %d and %d", c.key, e.Name, first, last)
		case first < least:
			c.Fail(StaleResponse, "%s at %s: read %d after %d was acknowledged", c.key, e.Name, first, least)
		}
		if least > 0 {
			checked.Store(true)
		}
	}
	stopReaders := c.repeat(2, read)
	for n := 1; n <= writes; n++ {
		c.pause()
		// A failed write may still be applied, and would then overwrite a later number.
		if _, err := c.do(c.anywhere(), write(n)...); err != nil {
			break
		}
		acknowledged.Store(int64(n))
	}
	stopReaders()
	read(c)
	return checked.Load()
}
