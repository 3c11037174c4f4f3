package admin

import (
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestCapacityProblemsAreCounted(t *testing.T) {
	s := raftstore.Status{Databases: &raftstore.Databases{{Evicting: "text"}}}
	s.DiskLimit = 500
	if got := CountNodeProblems(s); got[kindCapacity] != 1 || got[Eviction] != 1 {
		t.Errorf("got %v, want one problem each with the capacity and with evictions", got)
	}
}
