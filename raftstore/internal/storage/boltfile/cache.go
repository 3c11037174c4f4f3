package boltfile

import (
	"runtime/debug"
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/sysmem"
)

// cachedShare is the divisor that gives the size of the largest file that is expected to fit into the page cache: with
// 4, a quarter of the memory.
const cachedShare = 4

// assumedCache is the argument of AssumeCache, or 0.
var assumedCache atomic.Int64

// AssumeCache makes this package act as if only size bytes of a file fitted into the page cache, until restore is
// called. It lets tests treat small files as large ones.
func AssumeCache(size int64) (restore func()) {
	before := assumedCache.Swap(size)
	return func() { assumedCache.Store(before) }
}

// fitsInCache reports whether size bytes of a file can be expected to stay in the page cache. They can if the size of
// the memory is unknown.
func fitsInCache(size int64) bool {
	if assumed := assumedCache.Load(); assumed > 0 {
		return size <= assumed
	}
	memory := min(sysmem.Total(), uint64(debug.SetMemoryLimit(-1)))
	return memory == 0 || size <= int64(memory/cachedShare)
}
