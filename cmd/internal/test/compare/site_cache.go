package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
)

const (
	// The site has pageCount pages, whose popularity follows Zipf's law. The lookups ask for about twice as many
	// different pages as a limit allows.
	pageCount = 10 * maxKeys
	lookups   = 4 * maxKeys
	tagCount  = 10

	// A cache outgrows its disk with largePages pages, in steps of 1 MiB. Together they leave no free space.
	largePageBytes    = 32 << 10
	largePages        = diskBytes * 3 / 8 / largePageBytes
	largePagesPerStep = 32
)

// pageExpiry returns the arguments of SET that give a cached page its TTL.
func (s *site) pageExpiry() []string {
	ttl := s.number(loginTTL)
	switch {
	case s.is(cache, "no-ttl"):
		return nil
	case s.is(cache, "shorter-ttl"):
		ttl /= 4
	case s.is(cache, "similar-ttl"):
		ttl -= ttl / 6
	case s.is(cache, "longer-ttl"):
		ttl *= 4
	}
	return []string{"EX", strconv.Itoa(ttl)}
}

// storePages caches content under each of keys, and returns the keys that were acknowledged.
func (c *client) storePages(keys []string, content string) []string {
	expiry := c.site.pageExpiry()
	return c.store(pagesRefused, keys, func(key string) operation {
		return operation{append([]string{"SET", key, content}, expiry...)}
	})
}

// browse looks pages up in the cache, and stores those that are missing. Meanwhile it keeps reading the active logins.
// It returns the keys that it has stored.
func (s *site) browse(active []string) map[string]bool {
	popularity := rand.NewZipf(s.random("pages"), 1.01, 20, pageCount-1)
	requests := make([]string, lookups)
	for i := range requests {
		requests[i] = fmt.Sprint("page:", popularity.Uint64())
	}
	content := s.filler()
	users := s.connect(loginDB, 1)
	c := s.connect(cacheDB, 0)
	stored := map[string]bool{}
	batches := slices.Collect(slices.Chunk(requests, pipelineLength))
	hits := 0
	s.meterLog(pageLogBytes, func() {
		for i, keys := range batches {
			users.readLogins(active)
			missing := c.lookUpPages(keys)
			hits += len(keys) - len(missing)
			if s.has(tags) && !c.tagPages(i%tagCount, missing) {
				// A page without its tag could never be invalidated, so it is not stored. Count it as refused, because
				// in a full store chance decides whether the tag or the page is the first write to fail.
				s.add(pagesRefused, float64(len(missing)))
				continue
			}
			for _, key := range c.storePages(missing, content) {
				stored[key] = true
			}
		}
	})
	s.add(hitPercent, 100*float64(hits)/lookups)
	return stored
}

// outgrowDisk caches more pages than the disk has room for. A real disk fills slowly, so the node gets to measure its
// free space after each step.
func (s *site) outgrowDisk() {
	c := s.connect(cacheDB, 0)
	content := s.text(largePageBytes)
	for keys := range slices.Chunk(numbered("large-page", largePages), largePagesPerStep) {
		c.storePages(keys, content)
		status, err := s.leader.Status(s.ctx)
		if err != nil {
			s.abort(err)
			return
		}
		s.check(s.fillDisks(s.ctx, freeBeside(int64(status.Bytes))))
	}
}

// lookUpPages reads keys, and returns those that are missing.
func (c *client) lookUpPages(keys []string) (missing []string) {
	values := c.read(append([]string{"MGET"}, keys...)...)
	for i, key := range keys {
		if i >= len(values) || values[i] == null {
			missing = append(missing, key)
		}
	}
	return missing
}

// tagPages adds keys to the set of a tag, and reports whether that has succeeded.
func (c *client) tagPages(tag int, keys []string) bool {
	if len(keys) == 0 {
		return true
	}
	add := append([]string{"SADD", fmt.Sprint("tag:", tag)}, keys...)
	return c.write(pagesRefused, operation{add})[0].err == nil
}

// countStale counts the stored pages that still exist but are in no tag's set, and so can no longer be invalidated.
func (s *site) countStale(stored map[string]bool) {
	c := s.connect(cacheDB, 1)
	untagged := maps.Clone(stored)
	for _, tag := range numbered("tag", tagCount) {
		for _, key := range c.read("SMEMBERS", tag) {
			delete(untagged, key)
		}
	}
	s.add(pagesStale, float64(c.countExisting(slices.Sorted(maps.Keys(untagged)))))
}
