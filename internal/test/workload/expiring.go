package workload

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
)

// This file has the workload of long reads beside expiring keys. The keys of a round are numbered, and have these uses.
const (
	// firstRenewed is the first of the keys whose TTLs are renewed ever more narrowly, until a renewal comes too late.
	firstRenewed = 1 // Key 0 holds the number of the latest write.
	// firstExpiring is the first of the keys that expire one after another.
	firstExpiring = firstRenewed + 4
	// parityKey exists if the number of the latest write is odd. The keys after it never exist.
	parityKey = firstExpiring + 80
)

// existsScript discovers the keys up to parityKey. Like MGET, it returns the value of key 0, and a null for each key
// that is missing.
const existsScript = `local found = {redis.call('GET', ARGV[1] .. 0)}
for i = 1, tonumber(ARGV[2]) do found[i + 1] = redis.call('EXISTS', ARGV[1] .. i) == 1 end
return found`

// An expiryCheck holds what the clients of one expiringRound have learned.
type expiryCheck struct {
	// isInDoubt stops the writer after a failed write, which may still be applied and overwrite a later number.
	isInDoubt bool

	mu           sync.Mutex
	acknowledged int             // the number of the latest acknowledged write
	expired      [parityKey]bool // the keys that a finished read has found missing
}

// expiringRound checks that an MGET of more than wire.MaxParts keys, and a script that discovers its keys, each see one
// current instant while those keys expire and are written.
func expiringRound(c *client) bool {
	keys := make([]string, wire.MaxParts+1)
	for i := range keys {
		keys[i] = fmt.Sprint(c.key, ":", i)
	}
	const renewals = 12
	pauses := func(n int) int64 { return max(1, (time.Duration(n) * c.Pause).Milliseconds()) }
	var setup []command
	for i := firstRenewed; i < parityKey; i++ {
		setup = append(setup, command{"SET", keys[i], 1, "PX", pauses(renewals + max(0, i-firstExpiring)/2)})
	}
	if _, err := c.do(c.home, multi(setup...)...); err != nil {
		return false
	}
	defer c.do(c.nearby(), command{"DEL", keys[0], keys[parityKey]})

	var check expiryCheck
	var checked atomic.Bool
	reads := []command{commandWithKeys("MGET", keys), {"EVAL_RO", existsScript, 0, c.key + ":", parityKey}}
	stopReaders := c.repeat(3, func(c *client) {
		if check.read(c, reads[c.rng.IntN(len(reads))]) {
			checked.Store(true)
		}
	})
	waitForRenewals := c.spawn(firstExpiring-firstRenewed, func(c *client, i int) {
		for left := renewals; left > 0; left-- {
			_, _ = c.do(c.nearby(), command{"PEXPIRE", keys[firstRenewed+i], pauses(left) / 2})
			c.pause()
		}
	})
	// A script's first attempt reads one key at a time. The writer must outlast it, or no write meets the retry.
	stopWriter := c.repeat(1, func(c *client) { check.write(c, keys[0], keys[parityKey]) })
	waitForRenewals()
	stopReaders()
	stopWriter()
	return checked.Load()
}

// write stores the next number in the key number, and its parity in the key parity.
func (x *expiryCheck) write(c *client, number, parity string) {
	if x.isInDoubt {
		return
	}
	n := x.acknowledged + 1
	setParity := command{"SET", parity, 1}
	if n%2 == 0 {
		setParity = command{"DEL", parity}
	}
	if _, err := c.do(c.anywhere(), multi(command{"SET", number, n}, setParity)...); err != nil {
		x.isInDoubt = !errors.Is(err, errNotSent)
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.acknowledged = n
}

// read sends the command read, checks its reply, and reports whether there was one.
func (x *expiryCheck) read(c *client, read command) bool {
	x.mu.Lock()
	least, expired := x.acknowledged, x.expired
	x.mu.Unlock()
	e := c.nearby()
	r, err := c.do(e, read)
	if err != nil {
		return false
	}
	where := fmt.Sprint(c.key, ": ", read[0], " at ", e.Name)
	number, _ := strconv.Atoi(r.items[0].text) // A missing key counts as 0.
	if number < least {
		c.Fail(StaleResponse, "%s read %d after %d was acknowledged", where, number, least)
	}
	if isEven := number%2 == 0; isEven != r.items[parityKey].null {
		c.Fail(NotSerializable, "%s saw half of write %d or the next", where, number)
	}
	inExpiryOrder := r.items[firstExpiring:parityKey]
	firstLive := slices.IndexFunc(inExpiryOrder, func(r reply) bool { return !r.null })
	if firstLive >= 0 && slices.ContainsFunc(inExpiryOrder[firstLive:], func(r reply) bool { return r.null }) {
		c.Fail(NotSerializable, "%s found a key, but not one that expires later", where)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := firstRenewed; i < parityKey; i++ {
		if r.items[i].null {
			x.expired[i] = true
		} else if expired[i] {
			c.Fail(Revived, "%s found key %d, which an earlier read had found expired", where, i)
		}
	}
	return true
}
