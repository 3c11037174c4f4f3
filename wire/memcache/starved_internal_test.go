package memcache

import (
	"testing"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

func TestOnlyASetThatTheStoreRefusesDeletes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := New(Config{Store: m})
		testutil.OK(t, err)
		defer s.Close()
		for cause, want := range map[error]bool{store.ErrFull: true, budget.ErrBusy: false} {
			o := &op{s: s, storeCommand: storeCommand{command: cmdSet}}
			if o.OnTxnDone(cause); o.NeedsCleanup() != want {
				t.Errorf("after %q, the old value is deleted: %t", cause, !want)
			}
		}
	})
}
