package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
)

// releaseScript is the unlock script from the Redis manual: it deletes a key only if the key holds the given token.
const releaseScript = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`

// A lock is a distributed lock that the test builds on a cache key, together with a history of who held it. The lock is
// held while the key exists. The key's value is a unique token that identifies the holder.
type lock struct {
	t     *testing.T
	name  string
	redis bool
	ttl   time.Duration // time after which the lock expires
	began time.Time

	mu    sync.Mutex
	holds []hold
	late  int // number of times that a client tried to release the lock after it had expired
	// lost is the set of lock tokens whose requests got no reply. A token is the unique value that a client stores in
	// the lock's key to acquire the lock, so a lost token may still be holding the lock.
	lost map[string]bool
}

// A hold is a time interval during which one client certainly held the lock. The token identifies that client.
type hold struct {
	token    string
	from, to time.Duration
}

func newLock(t *testing.T, name string, redis bool, life time.Duration) *lock {
	return &lock{t: t, name: "lock-" + name, redis: redis, ttl: life, began: time.Now(), lost: map[string]bool{}}
}

// expires reports whether the lock's TTL is short enough that some clients deliberately let it expire.
func (l *lock) expires() bool { return l.ttl < time.Minute }

// take tries to acquire the lock by storing token in the lock's key. With memcached, it also returns the key's CAS
// value as version. The result known is false if no reply was received.
func (l *lock) take(c *textClient, token string) (taken bool, version string, known bool) {
	if l.redis {
		ttl := fmt.Sprint(l.ttl.Milliseconds())
		answer, _, known := c.roundTrip(fronttest.Command("SET", l.name, token, "NX", "PX", ttl))
		return answer == "+OK", "", known
	}
	request := fmt.Sprintf("ms %s %d ME c T%.0f\r\n%s\r\n", l.name, len(token), l.ttl.Seconds(), token)
	answer, _, known := c.roundTrip(request)
	version, taken = strings.CutPrefix(answer, "HD c")
	return taken, version, known
}

// holder returns the token currently stored in the lock, or "" if the lock is free.
func (l *lock) holder(c *textClient) (token, version string, known bool) {
	if l.redis {
		_, token, known = c.roundTrip(fronttest.Command("GET", l.name))
		return token, "", known
	}
	answer, token, known := c.roundTrip("mg " + l.name + " v c\r\n")
	_, version, _ = strings.Cut(answer, " c")
	return token, version, known
}

// release frees the lock if the caller still holds it. With Redis, the lock's key must still hold the given token. With
// memcached, the key's CAS value must still equal version.
func (l *lock) release(c *textClient, token, version string) (released, known bool) {
	if l.redis {
		answer, _, known := c.roundTrip(fronttest.Command("EVAL", releaseScript, "1", l.name, token))
		return answer == ":1", known
	}
	answer, _, known := c.roundTrip("md " + l.name + " C" + version + "\r\n")
	return answer == "HD", known
}

// runClient repeatedly acquires and releases the lock until c's context is done.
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

// pause sleeps for a random time of up to 60 ms between a test client's requests, so that the clients do not saturate
// the CPU.
func pause() { <-time.After(rand.N(60 * time.Millisecond)) }

// hold keeps the acquired lock briefly, or sometimes until it expires, and then releases it. It checks that no other
// client takes or releases the lock before it expires.
func (l *lock) hold(c *textClient, token, version string, began time.Time) {
	h := hold{token: token, from: time.Since(l.began)}
	// The function mine reports whether this client certainly still holds the lock. The servers' clocks may differ, so
	// it trusts only the first half of the lock's TTL.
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
				l.t.Errorf("%s via %s: lock contains %q while %s holds it", l.name, c, there, token)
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
		l.t.Errorf("%s via %s: %s released a lock that it no longer held", l.name, c, token)
	case !released && mine():
		l.t.Errorf("%s via %s: another client released the lock held by %s", l.name, c, token)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds = append(l.holds, h)
	if late {
		l.late++
	}
}

// lose records that a request to acquire or release the lock got no reply. The client's token may then remain in the
// lock's key, although the client does not consider itself the holder.
func (l *lock) lose(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost[token] = true
}

// clear releases the lock if its holder has given up on it. That happens when a client's lock request takes effect but
// the reply is lost.
func (l *lock) clear(c *textClient) {
	token, version, known := l.holder(c)
	l.mu.Lock()
	lost := l.lost[token]
	l.mu.Unlock()
	if known && lost {
		l.release(c, token, version)
	}
}

// progressCheck returns a function that reports whether the test has made progress since this call. Progress means that
// clients have acquired the lock at least three more times. For a lock with a short TTL, it also requires one more
// attempt to release the lock after it expired.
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

// check fails the test if two clients held the lock at the same time.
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
