package main

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A counter tracks the results that concurrent clients receive as they increment one shared key.
type counter struct {
	t  *testing.T
	mu sync.Mutex
	// acked maps each counter value that an increment returned to the client that received the value.
	acked   map[int]string
	unknown int // number of increments with an unknown outcome
}

func newCounter(t *testing.T) *counter { return &counter{t: t, acked: map[int]string{}} }

// runClient increments the counter through c until c's context is done.
func (n *counter) runClient(c *textClient) {
	defer c.close()
	request := "incr counter 1\r\n"
	if c.redis {
		request = fronttest.Command("INCR", "counter")
	}
	for ; c.ctx.Err() == nil; pause() {
		answer, _, known := c.roundTrip(request)
		if answer == "NOT_FOUND" { // memcached increments only existing keys
			c.roundTrip("add counter 0 0 1\r\n0\r\n")
			continue
		}
		n.mu.Lock()
		number, err := strconv.Atoi(strings.TrimPrefix(answer, ":"))
		switch {
		case !known:
			n.unknown++
		case err != nil:
			n.t.Errorf("%s replied %q, want a number", c, answer)
		case n.acked[number] != "":
			n.t.Errorf("%s and %s both received the value %d", n.acked[number], c, number)
		default:
			n.acked[number] = c.String()
		}
		n.mu.Unlock()
	}
}

func (n *counter) steps() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.acked)
}

// waitForProgress waits until 30 more increments have been acknowledged.
func (n *counter) waitForProgress() {
	n.t.Helper()
	before := n.steps()
	testutil.Eventually(n.t, "the counter is incremented further", func() bool { return n.steps() >= before+30 })
}

// check reads the counter's final value, after all clients have stopped. The value must include every acknowledged
// increment, and may include increments with an unknown outcome.
func (n *counter) check(c *textClient) {
	n.t.Helper()
	defer c.close()
	request := "mg counter v\r\n"
	if c.redis {
		request = fronttest.Command("GET", "counter")
	}
	var value string
	testutil.Eventually(n.t, "the counter can be read", func() (known bool) {
		_, value, known = c.roundTrip(request)
		return known
	})
	number, err := strconv.Atoi(value)
	if err != nil || number < len(n.acked) || number > len(n.acked)+n.unknown {
		n.t.Errorf("%s: counter is %q after %d acknowledged and %d unknown increments",
			c, value, len(n.acked), n.unknown)
	}
}
