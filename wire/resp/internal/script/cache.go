package script

import (
	"cmp"
	"math"
	"strings"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// This file caches compiled scripts by their digest. Clients resend a script after the error NOSCRIPT, but inside a
// transaction that is too late, because the other commands have been applied. The invariants are:
//
//  1. A script is either loaded, by SCRIPT LOAD, or only evaluated, by EVAL. As in Valkey, EVAL never evicts a loaded
//     script.
//  2. Loaded scripts leave a quarter of the cache to the evaluated ones, because libraries such as ioredis send EVAL
//     once, and then EVALSHA.
//  3. Within each of the two sets, the client name that holds the most gives up its least recently used script.
//  4. A name holds each script that it has sent or asked for. A script stays for as long as any name holds it.

const (
	// maxCachedSourceBytes is the maximum total source size of all cached scripts. Compiled scripts typically use about
	// 40 times their source size, and at most 110 times.
	maxCachedSourceBytes = 1 << 20
	// holdCost is the size in bytes that is charged for each name that holds a script, in addition to the source. It
	// limits the cache to about 10,000 scripts.
	holdCost = 100
)

// A cache holds a Runner's scripts. The zero value is an empty cache.
type cache struct {
	mu sync.Mutex
	// limit is the maximum total size of the two sets, in bytes. Zero means maxCachedSourceBytes.
	limit             int
	loaded, evaluated scriptSet // No script is in both sets.
}

// Find returns the cached script with the SHA-1 digest sum, or nil if there is none. The digest is case-insensitive.
// Unlike Use, Find does not affect which scripts are evicted.
func (r *Runner) Find(sum string) *Script {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	return r.cache.find(sum)
}

// Use is like Find, for a client with the given name that relies on the script, as after EVALSHA or SCRIPT EXISTS.
func (r *Runner) Use(name, sum string) *Script {
	c := &r.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.find(sum)
	switch {
	case s == nil:
	case c.loaded.has(s):
		c.holdLoaded(name, s)
	default:
		c.holdEvaluated(name, s)
	}
	return s
}

// KeepLoaded caches s, which a client with the given name has sent with SCRIPT LOAD.
func (r *Runner) KeepLoaded(name string, s *Script) {
	c := &r.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evaluated.remove(s)
	c.holdLoaded(name, s)
}

// KeepEvaluated caches s, which a client with the given name has sent with EVAL.
func (r *Runner) KeepEvaluated(name string, s *Script) {
	c := &r.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loaded.has(s) {
		c.loaded.touch(name, s)
	} else {
		c.holdEvaluated(name, s)
	}
}

// LimitCache limits the memory used by cached compiled scripts to about size bytes. The limit takes effect when the
// next script is cached.
func (r *Runner) LimitCache(size int) {
	const compiledFactor = 110
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.limit = min(max(size/compiledFactor, 2*MaxText), maxCachedSourceBytes)
}

// Flush removes all scripts from the cache.
func (r *Runner) Flush() {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.loaded, r.cache.evaluated = scriptSet{}, scriptSet{}
}

// Scripts returns the number of cached scripts, and the bytes that they count toward the limit on source size.
func (r *Runner) Scripts() (n, size int) {
	c := &r.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.loaded.bySum) + len(c.evaluated.bySum), c.loaded.size + c.evaluated.size
}

func (c *cache) find(sum string) *Script {
	sum = strings.ToLower(sum)
	if s := c.loaded.bySum[sum].script; s != nil {
		return s
	}
	return c.evaluated.bySum[sum].script
}

func (c *cache) maxSize() int { return cmp.Or(c.limit, maxCachedSourceBytes) }

func (c *cache) holdLoaded(name string, s *Script) {
	reserve := max(c.maxSize()/4, MaxText)
	c.loaded.hold(name, s, c.maxSize()-reserve)
	for c.evaluated.size > c.maxSize()-c.loaded.size && c.evaluated.size > 0 {
		c.evaluated.evict("", 0)
	}
}

func (c *cache) holdEvaluated(name string, s *Script) {
	c.evaluated.hold(name, s, c.maxSize()-c.loaded.size)
}

// A scriptSet holds scripts on behalf of client names. The zero value is an empty set.
type scriptSet struct {
	bySum  map[string]heldScript
	byName map[string]*holding
	size   int // the source of each script once, and holdCost per name that holds it
}

// A heldScript is a script in a scriptSet.
type heldScript struct {
	script *Script
	names  int // the number of names that hold the script
}

// A holding is the scripts that one name holds in a scriptSet. It is never empty.
type holding struct {
	scripts *simplelru.LRU[string, struct{}] // by digest
	size    int                              // the sum of heldSize over the scripts
}

func heldSize(s *Script) int { return len(s.Text) + holdCost }

func (set *scriptSet) has(s *Script) bool { return set.bySum[s.Sum].script != nil }

// touch reports whether name holds s, and if so makes s its most recently used script.
func (set *scriptSet) touch(name string, s *Script) (isHeld bool) {
	if h := set.byName[name]; h != nil {
		_, isHeld = h.scripts.Get(s.Sum)
	}
	return isHeld
}

// hold makes s the most recently used script of name. It first evicts scripts until s fits within limit bytes.
func (set *scriptSet) hold(name string, s *Script, limit int) {
	if set.touch(name, s) {
		return
	}
	for set.size > 0 && set.size+set.growthFor(s) > limit {
		set.evict(name, heldSize(s))
	}
	if set.bySum == nil {
		set.bySum, set.byName = make(map[string]heldScript), make(map[string]*holding)
	}
	h := set.byName[name]
	if h == nil {
		h = new(holding)
		h.scripts, _ = simplelru.NewLRU[string, struct{}](math.MaxInt, nil) // The size is valid.
		set.byName[name] = h
	}
	h.scripts.Add(s.Sum, struct{}{})
	h.size += heldSize(s)
	set.size += set.growthFor(s)
	set.bySum[s.Sum] = heldScript{s, set.bySum[s.Sum].names + 1}
}

// growthFor returns by how many bytes the set grows if one more name holds s.
func (set *scriptSet) growthFor(s *Script) int {
	if set.has(s) {
		return holdCost
	}
	return heldSize(s)
}

// evict takes the least recently used script from the name that holds the most, counting wanted more bytes for the name
// claimant. The set must not be empty.
func (set *scriptSet) evict(claimant string, wanted int) {
	victim, most := "", 0
	for name, h := range set.byName {
		size := h.size
		if name == claimant {
			size += wanted
		}
		if size > most {
			victim, most = name, size
		}
	}
	sum, _, _ := set.byName[victim].scripts.GetOldest()
	set.release(victim, set.bySum[sum].script)
}

// remove takes s from all names that hold it.
func (set *scriptSet) remove(s *Script) {
	if !set.has(s) {
		return
	}
	for name, h := range set.byName {
		if h.scripts.Contains(s.Sum) {
			set.release(name, s)
		}
	}
}

// release takes s from name, which holds it.
func (set *scriptSet) release(name string, s *Script) {
	h := set.byName[name]
	h.scripts.Remove(s.Sum)
	h.size -= heldSize(s)
	if h.size == 0 {
		delete(set.byName, name)
	}
	if names := set.bySum[s.Sum].names; names > 1 {
		set.bySum[s.Sum] = heldScript{s, names - 1}
	} else {
		delete(set.bySum, s.Sum)
	}
	set.size -= set.growthFor(s)
}
