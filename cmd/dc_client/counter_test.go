package main

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A counter is what callers have heard of a number that all of them count up.
type counter struct {
	t       *testing.T
	mu      sync.Mutex
	acked   map[int]string // who was told which number
	unknown int            // steps that may have been taken
}

func newCounter(t *testing.T) *counter { return &counter{t: t, acked: map[int]string{}} }

// caller counts until the talker's context ends.
func (n *counter) runClient(c *textClient) {
	defer c.close()
	request := "incr counter 1\r\n"
	if c.redis {
		request = command("INCR", "counter")
	}
	for ; c.ctx.Err() == nil; pause() {
		answer, _, known := c.roundTrip(request)
		if answer == "NOT_FOUND" { // memcached counts only what is there
			c.roundTrip("add counter 0 0 1\r\n0\r\n")
			continue
		}
		n.mu.Lock()
		number, err := strconv.Atoi(strings.TrimPrefix(answer, ":"))
		switch {
		case !known:
			n.unknown++
		case err != nil:
			n.t.Errorf("%s answers %q", c, answer)
		case n.acked[number] != "":
			n.t.Errorf("%s and %s both counted to %d", n.acked[number], c, number)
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

// flow waits until the callers go on.
func (n *counter) waitForProgress() {
	n.t.Helper()
	before := n.steps()
	testutil.Eventually(n.t, "more steps of the counter", func() bool { return n.steps() >= before+30 })
}

// check reads the number when nobody counts any more. Those steps are in it that were acknowledged, and perhaps some of
// which nobody knows.
func (n *counter) check(c *textClient) {
	n.t.Helper()
	defer c.close()
	request := "mg counter v\r\n"
	if c.redis {
		request = command("GET", "counter")
	}
	var value string
	testutil.Eventually(n.t, "an answer", func() (known bool) {
		_, value, known = c.roundTrip(request)
		return known
	})
	number, err := strconv.Atoi(value)
	if err != nil || number < len(n.acked) || number > len(n.acked)+n.unknown {
		n.t.Errorf("%s counts %q after %d steps and %d of unknown outcome", c, value, len(n.acked), n.unknown)
	}
}
