package store_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestExpiring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		put := func(key string, timeout time.Duration) {
			t.Helper()
			_, err := m.Put(t.Context(), []byte(key), wire.Record{Timeout: timeout}, wire.Condition{})
			testutil.OK(t, err)
		}
		want := func(n int) {
			t.Helper()
			if got := optional.Of(m).Expiring.Expiring(); got != n {
				t.Errorf("%d of %d have an expiry, want %d", got, m.Len(), n)
			}
		}
		testutil.OK(t, m.Add(t.Context(), []byte("session"), []byte("data"), time.Minute))
		put("a", 0)
		put("b", time.Hour)
		want(2)
		put("a", time.Hour)
		put("b", 0)
		put("c", 0)
		want(2)
		synctest.Sleep(time.Minute)
		want(1)
		testutil.OK(t, m.Clear(t.Context()))
		want(0)
	})
}
