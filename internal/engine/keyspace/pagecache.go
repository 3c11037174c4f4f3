package keyspace

import (
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	pageCacheBytes = 16 << 20 // the maximum memory of an engine's page cache
	maxCachedPage  = 64 << 10 // the size in bytes of the largest page that is cached
	// cachedPageCost is the estimated memory, in bytes, of a cache entry, excluding the page.
	cachedPageCost = 160
)

// A pageCache is an LRU cache of decrypted pages. It needs no invalidation, because a pageID stands for the same page
// forever. It is safe for concurrent use.
type pageCache struct {
	mu    sync.Mutex
	lru   *simplelru.LRU[pageID, []byte]
	bytes int
}

func newPageCache() *pageCache {
	c := new(pageCache)
	// NewLRU fails only if the number of entries is not positive.
	c.lru, _ = simplelru.NewLRU(math.MaxInt, func(_ pageID, page []byte) {
		c.bytes -= cap(page) + cachedPageCost
	})
	return c
}

// get returns the page s, or nil if it is not cached.
func (c *pageCache) get(s pageID) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	page, _ := c.lru.Get(s)
	return page
}

// add caches page. If page is nil, add removes the page s from the cache.
func (c *pageCache) add(s pageID, page []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lru.Remove(s)
	if page == nil || len(page) > maxCachedPage {
		return
	}
	c.lru.Add(s, page)
	c.bytes += cap(page) + cachedPageCost
	for c.bytes > pageCacheBytes {
		c.lru.RemoveOldest()
	}
}
