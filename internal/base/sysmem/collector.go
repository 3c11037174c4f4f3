package sysmem

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

// Backpressure from the garbage collector
//
// A large value is copied many times on its way through a node: a job of 4 MiB leaves over 100 MiB of garbage within
// a second. Go's collector runs concurrently, and stops slowing down the program once it takes half of the CPU
// time. So the garbage can kill a process whose live data fit its memory. Code that copies large values therefore
// calls AwaitCollector between its steps.

// LargeBytes is the size of the smallest allocation that waits for the collector.
const LargeBytes = 256 << 10

var (
	usableMemory = sync.OnceValue(func() int64 { return Usable(HardLimit()) })
	testLimit    atomic.Int64 // testLimit replaces usableMemory, unless it is 0.
)

// AwaitCollector runs a garbage collection and waits for it, if n more bytes would take the process beyond the usable
// part of its hard limit. It does nothing if n is below LargeBytes.
func AwaitCollector(n int) {
	if n >= LargeBytes && usedMemory()+int64(n) > collectorLimit() {
		runtime.GC() // Concurrent calls share a collection.
	}
}

func collectorLimit() int64 {
	if limit := testLimit.Load(); limit != 0 {
		return limit
	}
	return usableMemory()
}

// SetLimitForTest makes AwaitCollector assume that the process may use the given number of bytes. Zero restores the
// real limit.
func SetLimitForTest(bytes int64) { testLimit.Store(bytes) }

// usedMemory returns the bytes that the Go runtime has in use, including garbage.
func usedMemory() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64() - samples[2].Value.Uint64())
}
