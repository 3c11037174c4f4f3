package workload

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
)

const (
	queueItems     = 6  // queueItems is how many items one round of the queue workload pushes one by one.
	queueBacklog   = 80 // queueBacklog is how many items a round with a backlog pushes at once.
	queueConsumers = 2
	// disconnectPings is how many requests a client sends, with pauses between them, to give a node time to notice that
	// another client has disconnected.
	disconnectPings = 15
	// consumerTimeoutFactor is how many times longer than other clients a consumer waits for a reply, so that it stays
	// connected through a stall.
	consumerTimeoutFactor = 4
)

// A ledger records what happened to the items of a queue.
type ledger struct {
	mu        sync.Mutex
	pushed    []error // the result of pushing each item; the items are numbered from 0
	delivered []string
	inDoubt   int // pops with an unknown outcome, each of which may have taken an item
}

// queueRound checks that every item of a Redis work queue is delivered exactly once. An item may be lost only with the
// connection of the consumer that popped it.
func queueRound(c *client) bool {
	if c.rng.IntN(2) == 0 {
		return busyQueueRound(c)
	}
	return emptyQueueRound(c)
}

// busyQueueRound lets consumers work through a backlog, so that a stall of the cluster finds a pop in flight.
func busyQueueRound(c *client) bool {
	queue := c.key + ":queue"
	push := command{"LPUSH", queue}
	for i := range queueBacklog {
		push = append(push, i)
	}
	if _, err := c.do(c.nearby(), push); err != nil {
		return false
	}
	l := ledger{pushed: make([]error, queueBacklog)}
	c.spawn(queueConsumers, func(c *client, _ int) {
		for range queueBacklog / queueConsumers {
			l.consume(c, queue)
		}
	})()
	return l.settle(c, "with a backlog", queue)
}

// emptyQueueRound pushes items one by one to consumers that are blocked, some of which disconnect.
//
// Even real Redis can lose an item if a consumer disconnects during BRPOP. So the test disconnects during BRPOP only
// while the queue is still empty. Later it disconnects during BRPOPLPUSH, which saves the item in a second list.
func emptyQueueRound(c *client) bool {
	queue, taken := c.key+":queue", c.key+":taken"
	behind := [][]command{nil, {{"PING"}}, {{"LLEN", taken}}, {{"QUIT"}}}[c.rng.IntN(4)]
	c.abandon(c.home, append([]command{{"BRPOP", queue, 0}}, behind...)...)
	for range disconnectPings {
		c.pause()
		if _, err := c.do(c.home, command{"LLEN", queue}); err != nil {
			return false
		}
	}
	l := ledger{pushed: make([]error, queueItems)}
	stopConsumers := c.repeat(queueConsumers, func(c *client) { l.consume(c, queue) })
	stopQuitter := c.repeat(1, func(c *client) { c.abandon(c.nearby(), command{"BRPOPLPUSH", queue, taken, 0}) })
	for i := range l.pushed {
		_, l.pushed[i] = c.do(c.nearby(), command{"LPUSH", queue, i})
		c.pause()
	}
	stopQuitter()
	stopConsumers()
	story := fmt.Sprintf("after a consumer at %s sent BRPOP and %v and left", c.home.Name, behind)
	return l.settle(c, story, queue, taken)
}

// consume sends one BRPOP for queue, and records the result.
func (l *ledger) consume(c *client, queue string) {
	consumer, cfg := *c, *c.Config
	cfg.Timeout *= consumerTimeoutFactor
	consumer.Config = &cfg
	got, err := consumer.do(c.nearby(), command{"BRPOP", queue, 5 * c.Pause.Seconds()})
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil && len(got.items) == 2:
		l.delivered = append(l.delivered, got.items[1].text)
	case err == nil, refused(err), errors.Is(err, errInDoubt) && c.PopsAreCertain:
	default:
		l.inDoubt++
	}
}

// settle ends a round: it counts the items that are left in lists as delivered, and checks that every item was
// delivered exactly once. story describes the round for a failure message. settle returns false if the lists cannot be
// read.
func (l *ledger) settle(c *client, story string, lists ...string) bool {
	var reads []command
	for _, list := range lists {
		reads = append(reads, command{"LRANGE", list, 0, -1})
	}
	left, ok := c.finalRead(multi(reads...)...)
	if !ok {
		return false
	}
	for _, list := range left.items {
		l.delivered = append(l.delivered, list.texts()...)
	}
	if rule, err := l.check(); err != nil {
		c.Fail(rule, "%s, %s: %v", lists[0], story, err)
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
