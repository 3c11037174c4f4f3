package eviction_test

import (
	"testing"

	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/wire"
)

// TestRepeatedUseOutweighsRecency checks that a crawler's first key goes before a login that has been idle for a little
// longer, but was used repeatedly. Plain LRU would evict the login.
func TestRepeatedUseOutweighsRecency(t *testing.T) {
	const login, firstCrawled, crawled = 0, 1, 10 // With so few records, the sample includes all of them.
	var table eviction.Table
	group := eviction.GroupOf(wire.TypeString, 3600)
	for range 3 {
		table.Write(login, group)
	}
	for i := range crawled {
		table.Write(firstCrawled+i, group)
	}
	if victim, ok := table.Chooser().Choose(false, nil); !ok || victim != firstCrawled {
		t.Errorf("got the victim %d, %v, want %d", victim, ok, firstCrawled)
	}
}
