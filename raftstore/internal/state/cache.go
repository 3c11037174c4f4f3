package state

import (
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// A cache keeps values that are in the file in memory as well: those that were written or read last. It is asked only
// for items that the index has, and by their sequence numbers, which are never used twice. So what was removed, has
// expired or was replaced is not found, whatever the cache has.
type cache struct {
	maxBytes int // bytes

	mu            sync.Mutex
	values        *simplelru.LRU[uint64, []byte]
	bytes         int
	invalidations uint64 // counts the calls of forget and clear
}

// cacheEntryOverhead is about what the cache needs for a value beside its bytes.
const cacheEntryOverhead = 128

func newCache(maxBytes int) *cache {
	c := &cache{maxBytes: maxBytes}
	c.clear()
	return c
}

// get returns a value, nil if it is not in memory; then the value that is read from the file can be kept with the
// number that get returns.
func (c *cache) get(seq uint64) (value []byte, invalidations uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, _ = c.values.Get(seq)
	return value, c.invalidations
}

// keep takes a value that was written just now.
func (c *cache) put(seq uint64, value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(seq, value)
}

// putIfUnchanged takes a value that was read after get returned lost, unless an item was removed or changed since: it may
// have been this one.
func (c *cache) putIfUnchanged(seq uint64, value []byte, invalidations uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.invalidations == invalidations {
		c.add(seq, value)
	}
}

func (c *cache) add(seq uint64, value []byte) {
	c.values.Remove(seq)
	c.values.Add(seq, value)
	for c.bytes += len(value) + cacheEntryOverhead; c.bytes > c.maxBytes; {
		c.values.RemoveOldest()
	}
}

// forget drops the value of an item that is removed or changed.
func (c *cache) invalidate(seq uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidations++
	c.values.Remove(seq)
}

// clear drops all values.
func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidations++
	c.bytes = 0
	c.values, _ = simplelru.NewLRU(math.MaxInt, func(_ uint64, v []byte) { c.bytes -= len(v) + cacheEntryOverhead })
}
