package restore

import (
	"errors"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
)

// TestHardLimitCountsCurrentAndStagedKeys checks both sides of each limit, on a member with 1000 bytes for keys.
func TestHardLimitCountsCurrentAndStagedKeys(t *testing.T) {
	const alone, together = "on n2 is too low for the backup's keys", "on n2 is too low for the cluster's keys and"
	for _, c := range []struct {
		used, staged int64
		refusal      string
	}{
		{0, 1000, ""},
		{0, 1001, alone},
		{600, 400, ""},
		{600, 401, together},
		{600, 1001, alone},
	} {
		m := Memory{HardLimit: memberhealth.Smallest{Bytes: keymemory.Caches + 1000, Node: "n2"},
			Used: func() int64 { return c.used }}
		err := m.checkHardLimit(memoryTally{staged: c.staged})
		isRefused := errors.Is(err, errs.ErrRefused) && strings.Contains(err.Error(), c.refusal)
		if isRefused != (c.refusal != "") {
			t.Errorf("%d bytes beside %d: got %v, want the refusal %q", c.staged, c.used, err, c.refusal)
		}
	}
}
