package main

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/redis/go-redis/v9"
)

// cacheCapacity is the number of keys that each cache holds. memcached fits that many cacheValue items into 4 MiB.
const cacheCapacity = 3540

// maxCacheBatch limits the keys per request or pipeline, because Valkey evicts keys to make room for its buffers.
const maxCacheBatch = 100

var cacheValue = make([]byte, 1000)

// A cache is a client of a server that evicts keys. Its functions end the benchmark if a request fails.
type cache struct {
	name string
	get  func(keys []string) (found []bool)
	// set stores keys, and returns how many of them the server refused for lack of space.
	set func(keys []cacheKey) (refused int)
}

// startCaches starts a standalone node of each build, and Valkey and memcached if they are installed.
func (l *lab) startCaches() (caches []cache) {
	for _, b := range l.builds {
		at := l.freeAddress()
		l.startNodes(b, 1, "-redis", "IP:"+at, "-sessions", strconv.Itoa(cacheCapacity), "-timeout", "1m")
		c, _ := l.redisCache(b.name, at)
		caches = append(caches, c)
	}
	if l.installed("valkey-server", valkeyPackage) {
		caches = append(caches, l.startValkeyCache())
	}
	if l.installed("memcached", memcachedPackage) {
		caches = append(caches, l.startMemcachedCache())
	}
	return caches
}

// redisCache waits for the Redis server at the given address, and returns it as a cache, with the cache's client.
func (l *lab) redisCache(name, at string) (cache, *redis.Client) {
	client := newRedisClient(at, 1).WithTimeout(stepTimeout)
	l.cleanup(func() { client.Close() })
	l.until(func() error { return client.Ping(l.ctx).Err() })
	get := func(keys []string) (found []bool) {
		values, err := client.MGet(l.ctx, keys...).Result()
		l.check(err)
		for _, value := range values {
			found = append(found, value != nil)
		}
		return found
	}
	set := func(keys []cacheKey) (refused int) {
		for part := range slices.Chunk(keys, maxCacheBatch) {
			pipeline := client.Pipeline()
			for _, key := range part {
				pipeline.Set(l.ctx, key.name, cacheValue, key.ttl)
			}
			results, _ := pipeline.Exec(l.ctx) // Each result has its own error.
			for _, result := range results {
				if redis.IsOOMError(result.Err()) {
					refused++
				} else {
					l.check(result.Err())
				}
			}
		}
		return refused
	}
	return cache{name, get, set}, client
}

// startValkeyCache starts Valkey with the policy allkeys-lru. Valkey limits bytes and not keys, so its limit is the
// memory that it uses for cacheCapacity keys.
func (l *lab) startValkeyCache() cache {
	// Latency histograms would take memory from the keys whenever a command is first used.
	_, at := l.startOther("valkey-server", redisFlags("--maxmemory-policy", "allkeys-lru", "--latency-tracking", "no"))
	c, client := l.redisCache("Valkey", at)
	keys := make([]cacheKey, cacheCapacity)
	for i := range keys {
		keys[i] = cacheKey{name: fmt.Sprintf("k0.%06d", i), ttl: day}
	}
	c.set(keys)
	info, err := client.InfoMap(l.ctx, "memory").Result()
	l.check(err)
	l.check(client.Do(l.ctx, "FLUSHALL", "SYNC").Err())
	l.check(client.ConfigSet(l.ctx, "maxmemory", info["Memory"]["used_memory"]).Err())
	return c
}

func (l *lab) startMemcachedCache() cache {
	_, at := l.startOther("memcached", memcachedFlags, "-m", "4", "-t", "1")
	client := memcache.New(at)
	client.Timeout = stepTimeout
	l.cleanup(func() { client.Close() })
	l.until(client.Ping)
	get := func(keys []string) (found []bool) {
		items, err := client.GetMulti(keys)
		l.check(err)
		for _, key := range keys {
			found = append(found, items[key] != nil)
		}
		return found
	}
	set := func(keys []cacheKey) (refused int) {
		for _, key := range keys {
			ttl := min(key.ttl, 30*day) // memcached reads a larger number as a Unix time.
			l.check(client.Set(&memcache.Item{Key: key.name, Value: cacheValue, Expiration: int32(ttl.Seconds())}))
		}
		return 0
	}
	return cache{"memcached", get, set}
}
