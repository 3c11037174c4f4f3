package replica

import (
	"testing"

	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

func TestPreallocationSizes(t *testing.T) {
	const wanted = 32
	var p preallocation
	for _, step := range []struct {
		name       string
		free, want int64
	}{
		{"a start on a tight disk", 160, 10},
		{"ample space", 10_000, wanted},
		{"the disk has filled up to the reserve", 8 * wanted, wanted},
		{"another program has filled it further", 16, 2},
	} {
		if log, state := p.sizes(raftlog.Bolt, wanted, step.free); log != step.want || state != step.want {
			t.Errorf("%s: the files get %d and %d bytes, want %d", step.name, log, state, step.want)
		}
	}
	if log, _ := p.sizes(raftlog.WAL, wanted, 16); log != wanted {
		t.Errorf("a write-ahead log is asked for %d bytes, so it may not create its spare segment", log)
	}
}
