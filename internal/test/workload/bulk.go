package workload

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// Bulk is the name of the workload that reads many keys at once, and the prefix of its keys. Its values are small. To
// test reads that need several responses, give a server a store that omits some of those values.
const Bulk = "bulk"

const (
	bulkKeys   = 12 // keys that hold the same number
	bulkWrites = 8  // MSET commands per round
)

// bulkRound checks the read-ahead of pipelined commands (package keyspace), and memcached gets of many keys. One client
// stores increasing numbers in all keys at once. Other clients read the keys in random order. They must see every
// acknowledged number, and never a smaller number after a larger one.
func bulkRound(c *client) bool {
	c.db = []int{0, 5}[c.rng.IntN(2)]
	keys := make([]string, bulkKeys)
	for i := range keys {
		keys[i] = fmt.Sprint(c.key, ":", i)
	}
	var acknowledged atomic.Int64
	var checked atomic.Bool
	stopReaders := c.repeat(4, func(c *client) {
		shuffled := slices.Clone(keys)
		c.rng.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		e, read := c.nearby(), c.readPipelined
		if e.DialMemcached != nil && c.db == 0 && c.rng.IntN(2) == 0 {
			read = c.readMemcached
		}
		least := int(acknowledged.Load())
		if values, err := read(e, shuffled); err == nil {
			checked.Store(true)
			c.checkBulk(e, values, least)
		}
	})
	for n := 1; n <= bulkWrites; n++ {
		c.pause()
		write := command{"MSET"}
		for _, key := range keys {
			write = append(write, key, n)
		}
		// A failed MSET may still be applied, and would then overwrite a later number.
		if _, err := c.do(c.anywhere(), write); err != nil {
			break
		}
		acknowledged.Store(int64(n))
	}
	stopReaders()
	_, _ = c.do(c.nearby(), commandWithKeys("DEL", keys))
	return checked.Load()
}

func commandWithKeys(name string, keys []string) command {
	all := command{name}
	for _, key := range keys {
		all = append(all, key)
	}
	return all
}

// checkBulk checks values, which a client has read in this order after the number least was acknowledged.
func (c *client) checkBulk(e Endpoint, values []string, least int) {
	numbers := make([]int, len(values))
	for i, value := range values {
		numbers[i], _ = strconv.Atoi(value) // A missing key counts as 0.
	}
	switch {
	case slices.Min(numbers) < least:
		c.Fail(StaleResponse, "%s at %s: read %v after %d was acknowledged", c.key, e.Name, numbers, least)
	case !slices.IsSorted(numbers):
		c.Fail(OutOfOrder, "%s at %s: read %v in this order", c.key, e.Name, numbers)
	}
}

// readPipelined reads keys with one pipeline, which has an MGET for none, half or all of the keys, and a GET for each
// other key. It returns the values in the order of keys, and checks that the MGET is atomic.
func (c *client) readPipelined(e Endpoint, keys []string) (values []string, err error) {
	together := c.rng.IntN(3) * len(keys) / 2
	var commands []command
	if together > 0 {
		commands = append(commands, commandWithKeys("MGET", keys[:together]))
	}
	for _, key := range keys[together:] {
		commands = append(commands, command{"GET", key})
	}
	replies, err := c.doAll(e, commands...)
	if err != nil {
		return nil, err
	}
	replies = replies[len(replies)-len(commands):] // Skip the reply to SELECT.
	if together > 0 {
		values = replies[0].texts()
		if len(values) != together || slices.Min(values) != slices.Max(values) {
			c.Fail(NotSerializable, "%s at %s: MGET returned %v", c.key, e.Name, replies[0])
		}
		replies = replies[1:]
	}
	for _, r := range replies {
		values = append(values, r.text)
	}
	return values, nil
}

// readMemcached reads keys with one text get of the memcached protocol. It returns the values in the order of keys.
func (c *client) readMemcached(e Endpoint, keys []string) (values []string, err error) {
	if c.Gate != nil {
		c.Gate.Lock()
		defer c.Gate.Unlock()
	}
	conn, err := c.sendBytes(e.DialMemcached, []byte("get "+strings.Join(keys, " ")+"\r\n"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	values = make([]string, len(keys))
	in := bufio.NewReader(conn)
	for next := 0; ; {
		line, err := in.ReadString('\n')
		switch {
		case err != nil:
			return nil, err
		case line == "END\r\n":
			return values, nil
		case line == "SERVER_ERROR temporary failure\r\n":
			return nil, errUnavailable
		}
		isKeyOfLine := func(key string) bool { return strings.HasPrefix(line, "VALUE "+key+" ") }
		skipped := slices.IndexFunc(keys[next:], isKeyOfLine)
		if skipped < 0 {
			c.Fail(UnexpectedError, "%s: get at %s: %q", c.key, e.Name, line)
			return nil, errors.New(line)
		}
		data, err := in.ReadString('\n')
		if err != nil {
			return nil, err
		}
		values[next+skipped] = strings.TrimSpace(data)
		next += skipped + 1
	}
}
