package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// releaseScript deletes a key if it has a value, as the manual of Redis has it.
const releaseScript = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`

// A lock is a record that is there while somebody holds the lock, with a token of the holder's.
type lock struct {
	t     *testing.T
	name  string
	redis bool
	ttl   time.Duration // after which it is free again
	began time.Time

	mu    sync.Mutex
	holds []hold
	late  int             // releases by those who were late
	lost  map[string]bool // tokens that may be there and whose owners don't hold the lock
}

// A hold is when somebody held the lock for certain.
type hold struct {
	token    string
	from, to time.Duration
}

func newLock(t *testing.T, name string, redis bool, life time.Duration) *lock {
	return &lock{t: t, name: "lock-" + name, redis: redis, ttl: life, began: time.Now(), lost: map[string]bool{}}
}

// expires tells whether some of the callers let the lock expire.
func (l *lock) expires() bool { return l.ttl < time.Minute }

// take takes the lock if it is free. The version is that of the record, from memcached.
func (l *lock) take(c *textClient, token string) (taken bool, version string, known bool) {
	if l.redis {
		answer, _, known := c.roundTrip(command("SET", l.name, token, "NX", "PX", fmt.Sprint(l.ttl.Milliseconds())))
		return answer == "+OK", "", known
	}
	answer, _, known := c.roundTrip(fmt.Sprintf("ms %s %d ME c T%.0f\r\n%s\r\n", l.name, len(token), l.ttl.Seconds(), token))
	version, taken = strings.CutPrefix(answer, "HD c")
	return taken, version, known
}

// holder is the token in the lock, empty if it is free.
func (l *lock) holder(c *textClient) (token, version string, known bool) {
	if l.redis {
		_, token, known = c.roundTrip(command("GET", l.name))
		return token, "", known
	}
	answer, token, known := c.roundTrip("mg " + l.name + " v c\r\n")
	_, version, _ = strings.Cut(answer, " c")
	return token, version, known
}

// release frees the lock if it has this token, or this version.
func (l *lock) release(c *textClient, token, version string) (released, known bool) {
	if l.redis {
		answer, _, known := c.roundTrip(command("EVAL", releaseScript, "1", l.name, token))
		return answer == ":1", known
	}
	answer, _, known := c.roundTrip("md " + l.name + " C" + version + "\r\n")
	return answer == "HD", known
}

// caller takes the lock and releases it until the talker's context ends.
func (l *lock) runClient(c *textClient, name string) {
	defer c.close()
	for i := 0; c.ctx.Err() == nil; i++ {
		token := fmt.Sprintf("%s-%d", name, i)
		began := time.Now()
		taken, version, known := l.take(c, token)
		switch {
		case !known:
			l.lose(token)
		case taken:
			l.hold(c, token, version, began)
		default:
			l.clear(c)
			pause()
		}
	}
}

// pause is between the requests of a caller: many that ask without one have the machine do nothing else.
func pause() { <-time.After(rand.N(60 * time.Millisecond)) }

// hold holds the lock, for some time or for so long that it is another's, and releases it.
func (l *lock) hold(c *textClient, token, version string, began time.Time) {
	h := hold{token: token, from: time.Since(l.began)}
	// Half of its life is certain, whatever the clocks of the servers do.
	mine := func() bool { return time.Since(began) < l.ttl/2 }
	if !mine() {
		return
	}
	late := l.expires() && rand.IntN(2) == 0
	for again := true; again; again = late {
		pause()
		there, _, known := l.holder(c)
		h.to = min(time.Since(l.began), began.Add(l.ttl/2).Sub(l.began))
		if known && there != token {
			if mine() {
				l.t.Errorf("%s, of %s: %q is in the lock while %s holds it", l.name, c, there, token)
			}
			break
		}
		if c.ctx.Err() != nil {
			return
		}
	}
	released, known := l.release(c, token, version)
	switch {
	case !known:
		l.lose(token)
	case released && late:
		l.t.Errorf("%s, of %s: %s released a lock that it held no more", l.name, c, token)
	case !released && mine():
		l.t.Errorf("%s, of %s: somebody else released the lock of %s", l.name, c, token)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds = append(l.holds, h)
	if late {
		l.late++
	}
}

// lose notes a token that may be in the lock, now or later. Its owner does not hold the lock.
func (l *lock) lose(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost[token] = true
}

// clear releases the lock for somebody who does not know that it has it.
func (l *lock) clear(c *textClient) {
	token, version, known := l.holder(c)
	l.mu.Lock()
	lost := l.lost[token]
	l.mu.Unlock()
	if known && lost {
		l.release(c, token, version)
	}
}

// goesOn returns a function that tells whether the callers have gone on since.
func (l *lock) progressCheck() func() bool {
	count := func() (holds, late int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.holds), l.late
	}
	before, late := count()
	return func() bool {
		n, m := count()
		return n >= before+3 && (m > late || !l.expires())
	}
}

// check looks for two who held the lock at the same time.
func (l *lock) check() {
	slices.SortFunc(l.holds, func(a, b hold) int { return int(a.from - b.from) })
	for i, h := range l.holds[1:] {
		if before := l.holds[i]; h.from < before.to {
			l.t.Errorf("%s: held by %+v and %+v", l.name, before, h)
		}
	}
	l.t.Logf("%s was held %d times, and released late %d times; %d tokens were lost", l.name, len(l.holds), l.late,
		len(l.lost))
}
