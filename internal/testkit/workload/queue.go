package workload

import (
	"fmt"
	"strconv"
	"sync"
)

const (
	queueItems = 6 // queueItems is how many items one round of the queue workload pushes.
	// disconnectPings is how many requests a client sends, with pauses between them, to give a node time to notice that
	// another client has disconnected.
	disconnectPings = 15
)

// A ledger records what happened to the items of a queue.
type ledger struct {
	mu        sync.Mutex
	pushed    [queueItems]error
	delivered []string
	inDoubt   int // pops with an unknown outcome, each of which may have taken an item
}

// queueRound checks that every item of a Redis work queue is delivered exactly once, even though some consumers
// disconnect.
//
// Even real Redis can lose an item if a consumer disconnects during BRPOP. So the test disconnects during BRPOP only
// while the queue is still empty. Later it disconnects during BRPOPLPUSH, which saves the item in a second list.
func queueRound(c *client) bool {
	queue, taken := c.key+":queue", c.key+":taken"
	behind := [][]command{nil, {{"PING"}}, {{"LLEN", taken}}, {{"QUIT"}}}[c.rng.IntN(4)]
	c.abandon(c.home, append([]command{{"BRPOP", queue, 0}}, behind...)...)
	for range disconnectPings {
		c.pause()
		if _, err := c.do(c.home, command{"LLEN", queue}); err != nil {
			return false
		}
	}
	var l ledger
	stopConsumers := c.repeat(2, func(c *client) {
		got, err := c.do(c.nearby(), command{"BRPOP", queue, 5 * c.Pause.Seconds()})
		l.mu.Lock()
		defer l.mu.Unlock()
		if err != nil && !refused(err) {
			l.inDoubt++
		} else if len(got.items) == 2 {
			l.delivered = append(l.delivered, got.items[1].text)
		}
	})
	stopQuitter := c.repeat(1, func(c *client) { c.abandon(c.nearby(), command{"BRPOPLPUSH", queue, taken, 0}) })
	for i := range l.pushed {
		_, l.pushed[i] = c.do(c.nearby(), command{"LPUSH", queue, i})
		c.pause()
	}
	stopQuitter()
	stopConsumers()
	left, ok := c.finalRead(multi(command{"LRANGE", queue, 0, -1}, command{"LRANGE", taken, 0, -1})...)
	if !ok {
		return false
	}
	for _, list := range left.items {
		l.delivered = append(l.delivered, list.texts()...)
	}
	if rule, err := l.check(); err != nil {
		c.Fail(rule, "%s, after a consumer at %s sent BRPOP and %v and left: %v", queue, c.home.Name, behind, err)
	}
	return true
}

// abandon sends commands and disconnects after a pause, without reading a reply.
func (c *client) abandon(e Endpoint, commands ...command) {
	if conn, err := c.send(e, commands...); err == nil {
		c.pause()
		conn.Close()
	}
}

// check verifies that every queue item was delivered exactly once. If not, it returns the name of the violated rule and
// an explanation.
func (l *ledger) check() (rule string, err error) {
	copies, lost := map[string]int{}, 0
	for _, item := range l.delivered {
		copies[item]++
	}
	for i, pushErr := range l.pushed {
		switch n := copies[strconv.Itoa(i)]; {
		case n > 1:
			return NotOnce, fmt.Errorf("item %d was delivered %d times", i, n)
		case n == 1 && refused(pushErr):
			return WrongOutcome, fmt.Errorf("item %d was delivered although it was %w", i, pushErr)
		case n == 0 && pushErr == nil:
			lost++
		}
	}
	if lost > l.inDoubt {
		return NotOnce, fmt.Errorf("%d items are lost, and only %d pops have an unknown outcome", lost, l.inDoubt)
	}
	return "", nil
}
