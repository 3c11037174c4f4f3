package workload

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

const (
	subscribers          = 2
	publishers           = 2
	messagesPerPublisher = 4

	earlyMessage = "early" // published before the subscriptions
	// endMessage starts the messages that are published after all others. Each subscriber stops at one of them.
	endMessage = "end"
)

// messagesRound checks that subscribers receive all acknowledged messages once and in one order, unless they are
// disconnected. Each message is published in a transaction that also adds it to a set. So a subscriber must find every
// message that it receives in that set.
func messagesRound(c *client) bool {
	channel, set := c.key+":channel", c.key+":set"
	if _, err := c.do(c.nearby(), command{"PUBLISH", channel, earlyMessage}); err != nil {
		return false
	}
	var streams []*stream
	for i := range subscribers {
		s, ok := c.openStream(c.nearby(), []command{{"SUBSCRIBE", channel}, {"PSUBSCRIBE", channel + "*"}}[i%2])
		if !ok {
			return false
		}
		defer s.Close()
		streams = append(streams, s)
	}
	received := make([][]string, len(streams))
	awaitSubscribers := c.spawn(len(streams), func(c *client, i int) {
		for last := ""; last != fmt.Sprint(endMessage, i); {
			r, ok := streams[i].next()
			if !ok || len(r.items) == 0 {
				return
			}
			last = r.items[len(r.items)-1].text
			received[i] = append(received[i], last)
			if last == earlyMessage || strings.HasPrefix(last, endMessage) {
				continue
			}
			e := c.anywhere()
			if got, err := c.do(e, command{"SISMEMBER", set, last}); err == nil && got.text != "1" {
				c.Fail(EarlyMessage, "%s: %s does not have the write of the message %s", channel, e.Name, last)
			}
		}
	})
	var mu sync.Mutex
	published := map[string]error{}
	c.spawn(publishers, func(c *client, i int) {
		for j := range messagesPerPublisher {
			text := fmt.Sprint(i, ".", j)
			_, err := c.do(c.nearby(), multi(command{"PUBLISH", channel, text}, command{"SADD", set, text})...)
			mu.Lock()
			published[text] = err
			mu.Unlock()
			c.pause()
		}
	})()
	for i, s := range streams {
		if _, err := c.do(s.endpoint, command{"PUBLISH", channel, fmt.Sprint(endMessage, i)}); err != nil {
			s.Close()
		}
	}
	awaitSubscribers()
	if rule, err := checkMessages(published, received); err != nil {
		c.Fail(rule, "%s at %s and %s: %v", channel, streams[0].endpoint.Name, streams[1].endpoint.Name, err)
	}
	return slices.ContainsFunc(received, func(messages []string) bool { return len(messages) > 0 })
}

// checkMessages checks the messages that each subscriber has received. published holds the result of publishing each
// message. If a rule is violated, checkMessages returns its name and an explanation.
func checkMessages(published map[string]error, received [][]string) (rule string, err error) {
	for _, messages := range received {
		for i, text := range messages {
			switch {
			case text == earlyMessage:
				return EarlyMessage, errors.New("a message from before the subscription was received")
			case slices.Contains(messages[:i], text):
				return WrongOutcome, fmt.Errorf("the message %s was received twice", text)
			case refused(published[text]):
				return WrongOutcome, fmt.Errorf("the message %s was refused, but received", text)
			case !strings.HasPrefix(text, endMessage):
				continue
			}
			for sent, err := range published {
				if err == nil && !slices.Contains(messages[:i], sent) {
					return LostMessage, fmt.Errorf("the acknowledged message %s is missing in %v", sent, messages)
				}
			}
		}
		if n := min(len(messages), len(received[0])); !slices.Equal(messages[:n], received[0][:n]) {
			return LostMessage, fmt.Errorf("one subscriber received %v, another %v", received[0], messages)
		}
	}
	return "", nil
}

// trackingRound checks that a client that caches a key is told when the key changes, even if the write is concurrent
// with the client's read.
//
// An invalidation has no deadline, because a fault may delay it. Instead the client also subscribes to a channel. A
// server handles events in order, so a message that is published after the write must not overtake the invalidation.
func trackingRound(c *client) (checked bool) {
	const steps = 3
	channel := c.key + ":channel"
	s, ok := c.openStream(c.home, command{"HELLO", 3}, command{"CLIENT", "TRACKING", "ON"},
		command{"SUBSCRIBE", channel})
	if !ok {
		return false
	}
	defer s.Close()
	for step := range steps {
		value, writer := fmt.Sprint("v", step), c.anywhere()
		var writeErr error
		awaitWriter := c.spawn(1, func(c *client, _ int) {
			c.pause()
			_, writeErr = c.do(writer, command{"SET", c.key, value})
		})
		c.pause()
		cached, ok := s.do(command{"GET", c.key})
		for ok && cached.items != nil { // An invalidation that arrives before the value does not apply to it.
			cached, ok = s.next()
		}
		awaitWriter()
		if !ok || writeErr != nil {
			return checked
		}
		invalidated := false
		// A server may collect the invalidations of events that arrive together, so wait for two separate messages.
		for range 2 {
			if _, err := c.do(c.home, command{"PUBLISH", channel, step}); err != nil {
				return checked
			}
			for kind := ""; kind != "message"; invalidated = invalidated || kind == "invalidate" {
				r, ok := s.next()
				if !ok || len(r.items) == 0 {
					return checked
				}
				kind = r.items[0].text
			}
		}
		checked = true
		if cached.text != value && !invalidated {
			c.Fail(StaleCache, "%s: a client of %s still caches %q after %q was written at %s",
				c.key, c.home.Name, cached.text, value, writer.Name)
		}
	}
	return checked
}
