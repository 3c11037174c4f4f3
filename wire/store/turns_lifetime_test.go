package store_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestCombinedUpdatesPassOnTheLifetime checks that each update of a batch sees the lifetime that the last successful
// update has asked for.
func TestCombinedUpdatesPassOnTheLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpdater(t, "value")
		u.update(background, func(old *wire.Record) (*wire.Record, error) {
			old.ExpiresAt, old.ExactExpiry = time.Now().Add(time.Hour).UnixMilli(), true
			return old, nil
		})
		u.update(background, func(old *wire.Record) (*wire.Record, error) {
			old.Timeout = time.Second
			return nil, errors.New("refused")
		})
		last := u.update(background, func(*wire.Record) (*wire.Record, error) {
			return &wire.Record{KeepExpiry: true}, nil
		})
		close(u.gate)
		testutil.OK(t, (<-last).err)
		r, err := u.m.Load(background, []byte("k"), false)
		testutil.OK(t, err)
		if r.Timeout != time.Hour || u.calls != "lplp" {
			t.Errorf("got a TTL of %v after the calls %q, want an hour after lplp", r.Timeout, u.calls)
		}
	})
}
