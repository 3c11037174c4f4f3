package main

import (
	"slices"
	"strconv"
)

const (
	// loginsPerWave is how many users log in before the store fills up, and again afterwards. Together they use about a
	// quarter of a limit.
	loginsPerWave = maxKeys / 7
	// crowdLogins is the size of the first wave in a crowd. It leaves the smaller part of the limit to the cache.
	crowdLogins = maxKeys * 2 / 3
	// activeUsers is how many users keep viewing pages while a cache or bots fill the store.
	activeUsers = 20

	visits       = 10
	locksPerWave = 3
	lockTTL      = "300" // lockTTL is in seconds. No key should expire during a run.
)

// unlockScript deletes a lock if the caller still holds it.
const unlockScript = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`

// earlyLogins returns how many users log in at the start.
func (s *site) earlyLogins() int {
	if s.is(disk, "tight") {
		return tightLoginBytes / s.number(loginBytes)
	}
	if s.has(crowd) {
		return crowdLogins
	}
	return loginsPerWave
}

// logIn stores count new logins, and returns the keys of those that were acknowledged.
func (s *site) logIn(wave string, count int) []string {
	data := s.text(s.number(loginBytes))
	return s.connect(loginDB, 0).storeLogins(loginsRefused, numbered("login:"+wave, count), data)
}

// storeLogins stores a login with the given data under each of keys, and returns the keys that were acknowledged.
func (c *client) storeLogins(refusals *outcome, keys []string, data string) []string {
	ttl := c.site.values[loginTTL]
	return c.store(refusals, keys, func(key string) operation {
		if c.site.is(loginType, "hashes") {
			return operation{{"HSET", key, "user", key, "data", data}, {"EXPIRE", key, ttl}}
		}
		return operation{{"SET", key, data, "EX", ttl}}
	})
}

// readCommand returns the command that reads the login with the given key.
func (s *site) readCommand(key string) []string {
	if s.is(loginType, "hashes") {
		return []string{"HGETALL", key}
	}
	return []string{"GET", key}
}

// readLogins lets users view a page that reads their logins, but does not renew them.
func (c *client) readLogins(logins []string) {
	var reads []operation
	for _, key := range logins {
		reads = append(reads, operation{c.site.readCommand(key)})
	}
	for pipeline := range slices.Chunk(reads, pipelineLength) {
		for _, r := range c.exchange(pipeline) {
			if r.err != nil {
				c.site.countError(r.err)
			}
		}
	}
}

// visit lets some users view a page, which reads the user's login and renews its TTL in one pipeline.
func (s *site) visit(logins []string) {
	// A store may skip a renewal that changes next to nothing. So add the time that a real user takes between pages.
	ttl := strconv.Itoa(s.number(loginTTL) + 30)
	c := s.connect(loginDB, 1)
	visitors := logins[:min(visits, len(logins))]
	s.meterLog(visitLogBytes, func() {
		for _, key := range visitors {
			c.write(visitsRefused, operation{s.readCommand(key), {"EXPIRE", key, ttl}})
		}
	})
}

// takeLocks takes locks in the database of the logins, and returns those that were granted.
func (s *site) takeLocks(wave string) []string {
	return s.connect(loginDB, 0).store(locksRefused, numbered("lock:"+wave, locksPerWave), func(key string) operation {
		return operation{{"SET", key, "owner", "NX", "EX", lockTTL}}
	})
}

// releaseLocks releases the held locks, and counts those that have disappeared.
func (s *site) releaseLocks(held []string) {
	c := s.connect(loginDB, 1)
	s.add(locksLost, 0)
	for _, key := range held {
		r := c.write(locksRefused, operation{{"EVAL", unlockScript, "1", key, "owner"}})[0]
		if r.reply == "0" {
			s.add(locksLost, 1)
		}
	}
}
