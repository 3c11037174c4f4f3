package workload

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// This file checks commands that wait through an outage. The ID that XADD generates shows when a command was executed.
// All clients use the first endpoint, because the order of waiting commands holds per server, and because the checks
// assume that no fault delays the connection between client and server.

// waitsAfter returns a time after which an unanswered command is certainly waiting, and slack a bound for the delay
// between client and server.
func (c *client) waitsAfter() time.Duration { return c.Timeout * 11 / 20 }
func (c *client) slack() time.Duration      { return c.Timeout / 20 }

// waitingRound runs both checks concurrently, so that one outage hits both.
func waitingRound(c *client) bool {
	checks := []func(*client) bool{checkGiveUp, checkClock}
	checked := make([]bool, len(checks))
	c.spawn(len(checks), func(c *client, i int) {
		c.key = fmt.Sprint(c.key, ":", i)
		checked[i] = checks[i](c)
	})()
	return checked[0] || checked[1]
}

// establish returns a connection on which the server has served a command, so that its later commands wait.
func (c *client) establish() (*stream, bool) {
	return c.openStream(c.Endpoints[0], command{"EXISTS", c.key})
}

// send writes commands as one pipeline.
func (s *stream) send(commands ...command) {
	var out []byte
	for _, cmd := range commands {
		out = appendCommand(out, cmd)
	}
	_ = s.SetWriteDeadline(time.Now().Add(s.timeout))
	_, _ = s.Write(out) // The next read reports a broken connection.
}

// An entryID is the ID of a stream entry.
type entryID struct{ ms, seq int64 }

func parseEntryID(text string) (id entryID) {
	ms, seq, _ := strings.Cut(text, "-")
	id.ms, _ = strconv.ParseInt(ms, 10, 64)
	id.seq, _ = strconv.ParseInt(seq, 10, 64)
	return id
}

func (id entryID) time() time.Time { return time.UnixMilli(id.ms) }

// checkGiveUp writes until a reply is overdue. It then closes the connection and reconnects, as go-redis does. The
// abandoned write must not start afterwards.
func checkGiveUp(c *client) bool {
	s, ok := c.establish()
	if !ok {
		return false
	}
	s.timeout = c.waitsAfter()
	var sent time.Time
	for end := time.Now().Add(c.Timeout); ok && time.Now().Before(end); c.pause() {
		sent = time.Now()
		s.send(command{"WATCH", c.key + ":other"}, command{"XADD", c.key, "MAXLEN", 1, "*", "f", "v"})
		if _, ok = s.next(); ok {
			sent = time.Time{} // The write has not waited for the whole time.
			_, ok = s.next()
		}
	}
	s.Close()
	closed := time.Now()
	if ok || sent.IsZero() || closed.Sub(sent) < c.waitsAfter() {
		return false
	}
	if _, ok = c.finalRead(command{"EXISTS", c.key}); !ok { // This waits for the end of the outage.
		return false
	}
	time.Sleep(c.waitsAfter())
	last, ok := c.finalRead(command{"XREVRANGE", c.key, "+", "-", "COUNT", 1})
	if ok && len(last.items) > 0 {
		if late := parseEntryID(last.items[0].items[0].text).time().Sub(closed); late > c.slack() {
			c.Fail(ClientHadGone, "%s: XADD started %v after its client had closed the connection", c.key, late)
		}
	}
	return ok
}

// checkClock sends commands that depend on the time behind a WATCH, which they cannot overtake. They must see a time
// after the WATCH was answered: an absolute deadline may have passed by then, and a stream entry is not idle since
// before.
func checkClock(c *client) (checked bool) {
	s, ok := c.establish()
	if !ok {
		return false
	}
	defer s.Close()
	token := c.key + ":token"
	_, ok = s.do(command{"XGROUP", "CREATE", c.key, "g", 0, "MKSTREAM"})
	for end := time.Now().Add(c.Timeout); ok && time.Now().Before(end); c.pause() {
		deadline := time.Now().Add(c.slack())
		pipeline := []command{
			{"WATCH", c.key + ":other"},
			{"SET", token, "v", "PXAT", deadline.UnixMilli()}, {"EXISTS", token},
			{"XADD", c.key, "MAXLEN", 1, "*", "f", "v"}, {"XREADGROUP", "GROUP", "g", "c", "STREAMS", c.key, ">"},
		}
		s.send(pipeline...)
		var replies []reply
		var started time.Time // a time before which the commands behind the WATCH cannot have started
		for range pipeline {
			r, ok := s.next()
			if !ok {
				return checked
			}
			replies = append(replies, r)
			if started.IsZero() {
				started = time.Now().Add(-c.slack())
			}
		}
		if started.After(deadline) && replies[2].text != "0" {
			c.Fail(WrongTime, "%s: a key exists %v after its deadline", token, started.Sub(deadline))
		}
		id := replies[3].text
		var pending reply
		if pending, ok = s.do(command{"XPENDING", c.key, "g", id, id, 1}); ok && len(pending.items) == 1 {
			idle, _ := time.ParseDuration(pending.items[0].items[2].text + "ms")
			checked = true
			if idle > time.Since(started) {
				c.Fail(WrongTime, "%s: an entry is idle for %v, %v after its delivery", c.key, idle,
					time.Since(started))
			}
			_, ok = s.do(command{"XACK", c.key, "g", id})
		}
	}
	return checked
}
