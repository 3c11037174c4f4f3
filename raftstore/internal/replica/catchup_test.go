package replica

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// TestCatchUpThrottle checks that the leader throttles writes until a lagging follower has caught up. It must not
// throttle for a follower that keeps up or is unreachable, and must give up on a follower that is too slow.
func TestCatchUpThrottle(t *testing.T) {
	const (
		// size is the size of one entry in bytes, and second is the number of samples per second.
		size, second = 1000, 20
		// written is the number of entries that the leader writes per second without throttling.
		written = 1000
	)
	for _, c := range []struct {
		what string
		// The field lacks is how many log entries the follower is behind at the start. The field gets is how many
		// entries it receives per second.
		lacks, gets int
		waits       bool
		catchesUp   bool
	}{
		{"was away", 10_000, written, true, true},
		{"keeps up, its disk being slow", written / 2, written, false, true},
		{"does not answer", 10_000, 0, false, false},
		{"can't keep up", 10_000, written / 10, true, false},
	} {
		var s catchUpThrottle
		now := replicationSample{when: time.Now(), lastIndex: 100_000}
		has := raftnode.Acked{Index: now.lastIndex - uint64(c.lacks)}
		waited, last := 0, 0
		for i := range 60 * second {
			now.when = now.when.Add(time.Second / second)
			now.acked = map[serverid.ID]raftnode.Acked{"n2/00000001": has}
			pace := s.observe(now)
			new := uint64(written / second)
			if pace > 0 {
				waited, last = waited+1, i
				// Simulate the batcher, which never throttles writes below a quarter of full speed.
				new = max(new/4, min(new, uint64(pace/size/second)))
			}
			now.lastIndex += new
			got := min(now.lastIndex-has.Index, uint64(c.gets/second))
			has.Index, has.Bytes = has.Index+got, has.Bytes+int64(got*size)
		}
		if waited > 0 != c.waits {
			t.Errorf("a member that %s: writes were throttled in %d samples", c.what, waited)
		}
		if last > 40*second {
			t.Errorf("a member that %s: writes are still throttled", c.what)
		}
		if lacks := now.lastIndex - has.Index; lacks <= 2*written != c.catchesUp {
			t.Errorf("a member that %s lacks %d entries at the end", c.what, lacks)
		}
	}
}
