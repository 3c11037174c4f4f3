package workload

import (
	"slices"
	"strconv"
	"sync/atomic"
)

// readsRound checks that GET sees every acknowledged SET, although one node serves the GET commands of several
// connections in shared batches. One client stores increasing numbers. Around each SET, other clients send GET commands
// to one node at the same instant, so that they arrive before, during and after each other's batches.
func readsRound(c *client) bool {
	const writes, readers = 5, 4
	c.db = []int{0, 5}[c.rng.IntN(2)]
	read, write := command{"GET", c.key}, command{"SET", c.key}
	if c.rng.IntN(3) == 0 { // Another mechanism forms the batches of HGET.
		read, write = command{"HGET", c.key, "field"}, command{"HSET", c.key, "field"}
	}
	var checked atomic.Bool
	// startReads starts concurrent reads, which must return at least the number acknowledged.
	startReads := func(acknowledged int) (wait func()) {
		return c.spawn(readers, func(c *client, _ int) {
			got, err := c.do(c.home, read)
			if err != nil {
				return
			}
			checked.Store(true)
			if n, _ := strconv.Atoi(got.text); n < acknowledged { // A missing key counts as 0.
				c.Fail(StaleResponse, "after %v %d, %v at %s returned %q", write, acknowledged, read, c.home.Name,
					got.text)
			}
		})
	}
	for n := 1; n <= writes; n++ {
		c.pause()
		waitEarly := startReads(n - 1)
		_, err := c.do(c.anywhere(), append(slices.Clip(write), n))
		if err == nil {
			startReads(n)()
		}
		waitEarly()
		if err != nil { // The SET may still be applied, and would then overwrite a later number.
			break
		}
	}
	return checked.Load()
}
