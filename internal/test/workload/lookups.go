package workload

import (
	"slices"
	"strconv"
	"sync/atomic"
)

// The lookups workload uses a hash of about 60 pages, so that its transactions scout for pages (see package keyspace).
const (
	lookupFields = 800 // fields in the hash
	lookupCopies = 60  // fields that hold a copy of the counter; the other fields hold -1
	lookupWrites = 4   // transactions that each of the two writers runs per round
)

// hashScanScript returns the counter KEYS[1], followed by the copies that a loop over HSCAN finds in the hash KEYS[2].
const hashScanScript = `local values, cursor = {redis.call('GET', KEYS[1])}, '0'
repeat
	local step = redis.call('HSCAN', KEYS[2], cursor)
	for i = 2, #step[2], 2 do
		if step[2][i] ~= '-1' then table.insert(values, step[2][i]) end
	end
	cursor = step[1]
until cursor == '0'
return values`

// lookupsRound checks transactions that use many pages of a large hash, one command at a time. Writers increment a
// counter together with its copies in the hash. Every transaction must see the same current value in all of them.
func lookupsRound(c *client) bool {
	c.db = c.pagedDatabase()
	counter, hash := c.key+":counter", c.key+":hash"
	fill := command{"HSET", hash}
	increment := []command{{"INCR", counter}}
	read := []command{{"GET", counter}}
	for i := range lookupCopies {
		fill = append(fill, job(i), 0)
		increment = append(increment, command{"HINCRBY", hash, job(i), 1})
		read = append(read, command{"HGET", hash, job(i)})
	}
	for i := lookupCopies; i < lookupFields; i++ {
		fill = append(fill, job(i), -1)
	}
	defer func() { _, _ = c.do(c.nearby(), command{"DEL", counter, hash}) }()
	if _, err := c.do(c.home, multi(command{"SET", counter, 0}, fill)...); err != nil {
		return false
	}

	var count incrementCount
	reads := [][]command{multi(read...), {{"EVAL", hashScanScript, 2, counter, hash}}}
	stopReaders := c.repeat(1, func(c *client) { _ = count.check(c, reads[c.rng.IntN(len(reads))]) })
	c.spawn(2, func(c *client, _ int) {
		for range lookupWrites {
			count.sent.Add(1)
			if count.check(c, multi(increment...)) == nil {
				count.acknowledged.Add(1)
			}
			c.pause()
		}
	})()
	stopReaders()
	return count.acknowledged.Load() > 0
}

// An incrementCount gives the bounds for the counter of the lookups workload.
type incrementCount struct{ acknowledged, sent atomic.Int64 }

// check runs a transaction that returns the counter and its copies, and checks those values. It returns the
// transaction's error.
func (n *incrementCount) check(c *client, transaction []command) error {
	least := n.acknowledged.Load()
	e := c.nearby()
	got, err := c.do(e, transaction...)
	if err != nil {
		return err
	}
	values := got.texts()
	if len(values) != 1+lookupCopies || slices.Min(values) != slices.Max(values) {
		c.Fail(NotSerializable, "%s at %s: the counter and its %d copies are %v", c.key, e.Name, lookupCopies, got)
		return nil
	}
	value, _ := strconv.ParseInt(values[0], 10, 64)
	if value < least {
		c.Fail(StaleResponse, "%s at %s: the counter is %d after %d increments", c.key, e.Name, value, least)
	}
	if most := n.sent.Load(); value > most {
		c.Fail(WrongOutcome, "%s at %s: the counter is %d after at most %d increments", c.key, e.Name, value, most)
	}
	return nil
}
