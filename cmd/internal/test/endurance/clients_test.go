package endurance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/client"
)

// value returns the value of a client's nth write. It starts with n, and has between 200 and 6,000 bytes.
func value(n int) string { return fmt.Sprintf("%d:%s", n, strings.Repeat("v", 200+n*7919%5800)) }

// sessions adds TLS sessions through the proxy, and reads each of them back before it expires.
func sessions(l *load) {
	const ttl, readAfter = 5 * time.Minute, 2 * time.Minute
	proxy, err := client.New("UNIX:"+l.cluster.proxySessions, client.WithTimeout(replyTimeout))
	testutil.OK(l.t, err)
	l.t.Cleanup(func() { proxy.Close() })
	type session struct {
		n    int
		sent time.Time
	}
	var unread []session
	id := func(n int) []byte { return fmt.Appendf(nil, "session-%024d", n) }
	readUpTo := func(newest time.Time) error {
		for ; len(unread) > 0 && unread[0].sent.Before(newest); unread = unread[1:] {
			s := unread[0]
			data, err := proxy.Get(context.Background(), id(s.n))
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
			if string(data) != value(s.n) {
				l.t.Errorf("session %d is lost or changed after %v", s.n, time.Since(s.sent))
			}
		}
		return nil
	}
	l.repeat("sessions", 8, func(_ *loadClient, n int) error {
		sent := time.Now()
		if err := proxy.Add(context.Background(), id(n), []byte(value(n)), ttl); err != nil {
			return err
		}
		unread = append(unread, session{n, sent})
		return readUpTo(sent.Add(-readAfter))
	})
	l.checks = append(l.checks, func(*loadClient) error { return readUpTo(time.Now()) })
}

// rewrites reads and overwrites a fixed set of records in turn, as a web site does with its sessions.
func rewrites(l *load) {
	const keys = 3000
	// For each key, these are the last acknowledged write, and the writes with an unknown outcome.
	acknowledged, unknown := map[int]int{}, map[int][]int{}
	read := func(c *loadClient, key int) error {
		got, err := c.do("GET", fmt.Sprint("login:", key))
		if n, ok := acknowledged[key]; err == nil && ok && got != value(n) &&
			!slices.ContainsFunc(unknown[key], func(n int) bool { return got == value(n) }) {
			l.t.Errorf("write %d, of record %d, is lost", n, key)
		}
		return err
	}
	l.repeat("rewrites", 12, func(c *loadClient, n int) error {
		key := n % keys
		if err := read(c, key); err != nil {
			return err
		}
		_, err := c.do("SET", fmt.Sprint("login:", key), value(n), "EX", 3600)
		if err == nil {
			acknowledged[key] = n
		} else {
			unknown[key] = append(unknown[key], n)
		}
		return err
	})
	l.checks = append(l.checks, func(c *loadClient) error {
		for key := range acknowledged {
			if err := read(c, key); err != nil {
				return err
			}
		}
		return nil
	})
}

// shortTTLs stores records that nobody reads or deletes. If they did not expire, the number of records would grow.
func shortTTLs(l *load) {
	l.repeat("short TTLs", 5, func(c *loadClient, n int) error {
		_, err := c.do("SET", fmt.Sprint("short:", n), value(n), "PX", 100+c.random.IntN(5000))
		return err
	})
}

// queue passes jobs through a list to a blocked worker. Every acknowledged job must arrive exactly once.
func queue(l *load) {
	var pushed []string
	taken := map[string]int{}
	l.repeat("jobs", 2, func(c *loadClient, n int) error {
		_, err := c.do("LPUSH", "jobs", n)
		if err == nil {
			pushed = append(pushed, strconv.Itoa(n))
		}
		return err
	})
	l.repeat("worker", 20, func(c *loadClient, _ int) error {
		job, err := c.do("BLMOVE", "jobs", "working", "RIGHT", "LEFT", 1)
		if err != nil || job == "nil" {
			return err
		}
		if taken[job]++; taken[job] > 1 {
			l.t.Errorf("job %s was delivered twice", job)
		}
		_, err = c.do("LREM", "working", 1, job)
		return err
	})
	l.checks = append(l.checks, func(c *loadClient) error {
		var left []string
		for _, list := range []string{"jobs", "working"} {
			reply, err := c.do("LRANGE", list, 0, -1)
			if err != nil {
				return err
			}
			left = append(left, strings.Fields(strings.Trim(reply, "[]"))...)
		}
		for _, job := range pushed {
			if taken[job] == 0 && !slices.Contains(left, job) {
				l.t.Errorf("job %s is lost", job)
			}
		}
		return nil
	})
}

// stream appends to a stream of limited length, consumes it with a group, and reads older entries back.
func stream(l *load) {
	const length = 1000
	setup := l.newClient("stream")
	defer setup.disconnect()
	_, err := setup.do("XGROUP", "CREATE", "events", "readers", "$", "MKSTREAM")
	testutil.OK(l.t, err)
	type entry struct {
		n  int
		id string
	}
	var unread []entry
	readUpTo := func(c *loadClient, newest int) error {
		for ; len(unread) > 0 && unread[0].n <= newest; unread = unread[1:] {
			e := unread[0]
			got, err := c.do("XRANGE", "events", e.id, e.id)
			if err != nil {
				return err
			}
			if !strings.Contains(got, value(e.n)) {
				l.t.Errorf("stream entry %s is lost", e.id)
			}
		}
		return nil
	}
	l.repeat("stream", 2, func(c *loadClient, n int) error {
		if err := readUpTo(c, n-length/2); err != nil {
			return err
		}
		id, err := c.do("XADD", "events", "MAXLEN", length, "*", "data", value(n))
		if err != nil {
			return err
		}
		unread = append(unread, entry{n, id})
		if _, err = c.do("XREADGROUP", "GROUP", "readers", "reader", "STREAMS", "events", ">"); err == nil {
			_, err = c.do("XACK", "events", "readers", id)
		}
		return err
	})
	l.checks = append(l.checks, func(c *loadClient) error {
		if len(unread) == 0 {
			return nil
		}
		return readUpTo(c, unread[len(unread)-1].n)
	})
}

// messages publishes messages, and waits for each of them on a subscriber's connection.
func messages(l *load) {
	subscriber := l.newClient("subscriber")
	l.checks = append(l.checks, func(*loadClient) error {
		subscriber.disconnect()
		return nil
	})
	l.repeat("messages", 2, func(c *loadClient, n int) (err error) {
		defer func() {
			if err != nil || n%commandsPerConnection == 0 {
				subscriber.disconnect()
			}
		}()
		if subscriber.conn == nil {
			if _, err := subscriber.do("SUBSCRIBE", "news"); err != nil {
				return err
			}
		}
		if _, err := c.do("PUBLISH", "news", value(n)); err != nil {
			return err
		}
		// An earlier message with an unknown outcome may arrive first.
		for got := ""; err == nil && got != "[message news "+value(n)+"]"; {
			got, err = subscriber.conn.Receive()
		}
		return err
	})
}

// scripts increments a counter with Lua scripts. The counter must include every acknowledged increment once.
func scripts(l *load) {
	var least, most int
	verify := func(reply string) {
		if count, _ := strconv.Atoi(reply); count < least || count > most {
			l.t.Errorf("the counter is %d, want %d to %d", count, least, most)
		}
	}
	l.repeat("scripts", 2, func(c *loadClient, n int) error {
		script := fmt.Sprintf("redis.call('HSET', KEYS[1], 'field%d', ARGV[1]) "+
			"return redis.call('HINCRBY', KEYS[1], 'count', 1)", n%20)
		most++
		reply, err := c.do("EVAL", script, 1, "counter", n)
		if err == nil {
			least++
			verify(reply)
		}
		return err
	})
	l.checks = append(l.checks, func(c *loadClient) error {
		reply, err := c.do("HGET", "counter", "count")
		if err == nil {
			verify(reply)
		}
		return err
	})
}

// visitors opens a connection for each command. Every other connection is closed while a command is blocked on it.
func visitors(l *load) {
	l.repeat("short connections", 1, func(c *loadClient, n int) error {
		defer c.disconnect()
		_, err := c.do("GET", fmt.Sprint("login:", n%100))
		if err == nil && n%2 == 0 {
			err = c.conn.Send([]string{"BLPOP", fmt.Sprint("empty:", n), "0"})
		}
		return err
	})
}
