package sysmem_test

import (
	"testing"

	"github.com/distcache/distcache/internal/base/sysmem"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestAwaitCollector(t *testing.T) {
	for _, c := range []struct {
		name       string
		memory     int64
		size, want int
	}{
		{"no room", 1, sysmem.LargeBytes, 1},
		{"a small allocation", 1, sysmem.LargeBytes - 1, 0},
		{"room", 1 << 30, sysmem.LargeBytes, 0},
		{"room for the allocation alone", 1 << 30, 1 << 30, 1},
		{"the machine's memory", 0, sysmem.LargeBytes, 0},
	} {
		if got := testutil.Collections(c.memory, func() { sysmem.AwaitCollector(c.size) }); got != c.want {
			t.Errorf("%s: got %d collections, want %d", c.name, got, c.want)
		}
	}
}
