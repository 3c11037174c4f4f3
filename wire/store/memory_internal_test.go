package store

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMemoryReclaimsExpired checks that the expiry timer frees expired sessions within a second, even if no request
// arrives.
func TestMemoryReclaimsExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(0)
		defer m.Close()
		held := func() int {
			m.mu.RLock()
			defer m.mu.RUnlock()
			return len(m.items)
		}
		add := func(prefix string, n int, timeout time.Duration) {
			for k := range n {
				err := m.Add(context.Background(), []byte(prefix+strconv.Itoa(k)), []byte("data"), timeout)
				testutil.OK(t, err)
			}
		}
		add("late", 10, time.Hour)
		add("many", 3*sweepBatch, time.Minute)
		add("soon", 10, 3*time.Second)
		synctest.Sleep(4 * time.Second)
		if n := held(); n != 10+3*sweepBatch {
			t.Errorf("got %d items after 4 s, want only the unexpired ones", n)
		}
		synctest.Sleep(57 * time.Second)
		if n := held(); n != 10 {
			t.Errorf("got %d items after 61 s, want 10", n)
		}
		synctest.Sleep(time.Hour)
		if n := held(); n != 0 || m.nextToExpire() != nil {
			t.Errorf("got %d items after all expired, want 0", n)
		}
	})
}
