package rediscopy

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
)

// This file keeps reads from causing evictions. Redis counts the replies that it has not sent yet as used memory, and
// evicts keys before each command for as long as it exceeds maxmemory. distcache does not count replies.
//
//  1. A server that can evict is never asked for more values at once than fit below its maxmemory.
//  2. Job.Check fails if a single value does not fit, so the job ends before it has read any value.
//  3. The free memory is measured again for each batch, because other clients use memory too.
//  4. If a server hides its limit, the job warns and reads in small groups. A large value is read alone, so that no
//     command of the job runs while that reply takes up memory.

// reservedBytes is the memory that Redis needs for a job apart from the values: the connection's buffers, a page of
// keys, and a latency histogram of about 24 KiB for each command that it has not executed before.
const reservedBytes = 512 << 10

// assumedHeadroomBytes is the headroom of a server that hides its memory limit.
const assumedHeadroomBytes = 512 << 10

// evictsForReplies reports whether the server, which is in the given state, would evict keys to make room for replies.
func (c *Conn) evictsForReplies(state info) (bool, error) {
	if !state.isRedis() || state.number("maxmemory") == 0 || state["maxmemory_policy"] == "noeviction" {
		return false, nil
	}
	if !state.isReplica() {
		return true, nil
	}
	// By default, a replica leaves eviction to its master.
	const setting = "replica-ignore-maxmemory"
	settings, err := c.doOptional("CONFIG", "GET", setting)
	return settings.field(setting) == "no", err
}

// A headroom says how much a server can be asked for at once without evicting keys.
type headroom struct {
	isLimited bool   // false if no read can cause an eviction
	bytes     int64  // the largest total size of the values
	policy    string // the server's maxmemory-policy
}

// headroom measures the server's free memory. It returns an error if there is too little for any read.
func (c *Conn) headroom() (headroom, error) {
	if c.hidesMemory {
		return headroom{isLimited: true, bytes: assumedHeadroomBytes}, nil
	}
	if !c.mayEvict {
		return headroom{}, nil
	}
	state, err := c.info()
	if err != nil {
		return headroom{}, err
	}
	return c.headroomIn(state)
}

// headroomIn is like headroom, for a server that may evict and whose state has just been read.
func (c *Conn) headroomIn(state info) (headroom, error) {
	policy := state["maxmemory_policy"]
	if strings.HasPrefix(policy, "volatile-") && !state.hasKeysWithTTL() {
		return headroom{}, nil
	}
	used := state.number("used_memory") - state.number("mem_not_counted_for_evict")
	free := state.number("maxmemory") - used - reservedBytes
	if free <= 0 {
		return headroom{}, c.evictionRisk(policy, "it is at its maxmemory")
	}
	usable := free / 5 * 4 // The allocator rounds a reply's size up by at most a quarter.
	return headroom{isLimited: usable < used, bytes: usable, policy: policy}, nil
}

// splitToFit divides keys into groups whose values fit into room. It returns an error if the server is known to evict,
// and a single value may not fit.
func (c *Conn) splitToFit(keys []reply, room headroom) ([][]reply, error) {
	if !room.isLimited {
		return [][]reply{keys}, nil
	}
	var commands []command
	for _, key := range keys {
		commands = append(commands, command{"MEMORY", "USAGE", key.text, "SAMPLES", "0"})
	}
	sizes, err := c.pipeline(commands)
	if err != nil {
		return nil, err
	}
	var groups [][]reply
	var start int
	var total int64
	for i, r := range sizes {
		if r.err != nil && c.mayEvict {
			return nil, c.evictionRisk(room.policy, "it refused MEMORY USAGE, so the size of its values is unknown")
		}
		size, _ := strconv.ParseInt(r.text, 10, 64) // The reply is null if the key has expired.
		if size > room.bytes && c.mayEvict {
			reason := fmt.Sprintf("the reply for a value of %d bytes may not fit below its maxmemory", size)
			return nil, c.evictionRisk(room.policy, reason)
		}
		if total+size > room.bytes && i > start {
			groups = append(groups, keys[start:i])
			start = i
			total = 0
		}
		total += size
	}
	return append(groups, keys[start:]), nil
}

// checkMemory returns an error if the server c, which is in the given state, has a value that cannot be read without
// the risk of evictions.
func (j *Job) checkMemory(c *Conn, state info) error {
	c.hidesMemory = state["maxmemory"] == ""
	if c.hidesMemory {
		j.warn("whether reading " + c.name + " makes it evict keys, because it refused INFO or hides its maxmemory")
	}
	var err error
	c.mayEvict, err = c.evictsForReplies(state)
	if err != nil || !c.mayEvict {
		return err
	}
	room, err := c.headroomIn(state)
	if err != nil || !room.isLimited {
		return err
	}
	return j.forEachBatch(c, new(Report), func(_ string, keys []reply) error {
		_, err := c.splitToFit(keys, room)
		return err
	})
}

// evictionRisk returns the error for a server that is not safe to read.
func (c *Conn) evictionRisk(policy, reason string) error {
	return config.Hint(fmt.Errorf("reading %s could make it evict keys: %s", c.name, reason),
		`Run "CONFIG SET maxmemory-policy noeviction" on %s, and try again. It then refuses writes while it is full, `+
			`so stop its applications first. Its policy is now %q. See from-redis.md.`, c.name, policy)
}
