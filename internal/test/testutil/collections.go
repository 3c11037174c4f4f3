package testutil

import (
	"runtime/metrics"

	"github.com/distcache/distcache/internal/base/sysmem"
)

// Collections runs f as if the process had the given bytes of memory, and returns how often f has waited for the
// garbage collector. It concerns the whole process, so the test must not be parallel.
func Collections(memory int64, f func()) int {
	sysmem.SetLimitForTest(memory)
	defer sysmem.SetLimitForTest(0)
	before := forcedCollections()
	f()
	return int(forcedCollections() - before)
}

func forcedCollections() uint64 {
	samples := []metrics.Sample{{Name: "/gc/cycles/forced:gc-cycles"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}
