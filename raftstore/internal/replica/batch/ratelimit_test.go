package batch

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// While the nodes are to have time for other entries, new ones take as much as they may, or a quarter of the time, and
// no operation waits for long.
func TestRateLimit(t *testing.T) {
	const size, lasts = 32 << 10, 2 * time.Second
	run := func(clients int, pace int64) (bytes int64, longest time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			l := &slowLeader{took: func() time.Duration { return 20 * time.Millisecond }}
			opts := testOptions(nil, 64<<10, 2)
			opts.Raft, opts.LogBytes = l, 64<<20
			b := New(opts)
			b.SetRateLimit(pace)
			var mu sync.Mutex
			var wg sync.WaitGroup
			for range clients {
				wg.Go(func() {
					for began := time.Now(); time.Since(began) < lasts; {
						sent, done := time.Now(), make(chan error, 1)
						op := entry.Op{Kind: entry.Store, ID: []byte("id"), Data: make([]byte, size)}
						b.Submit([]entry.Op{op}, func(_ []entry.Result, err error) { done <- err })
						if err := <-done; err != nil {
							t.Error(err)
						}
						mu.Lock()
						bytes, longest = bytes+size, max(longest, time.Since(sent))
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			closeInTime(t, b)
		})
		return bytes / int64(lasts/time.Second), longest
	}
	most, _ := run(8, 0)
	if got, _ := run(8, most/2); got < most/3 || got > most*2/3 {
		t.Errorf("%d bytes a second, of %d that may be half", got, most)
	}
	if got, _ := run(8, 1); got < most/5 || got > most/2 {
		t.Errorf("%d bytes a second in a quarter of the time, of %d", got, most)
	}
	if _, longest := run(500, 1); longest > time.Second {
		t.Errorf("an operation waited for %v", longest)
	}
}
