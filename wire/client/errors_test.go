package client_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// TestErrNotFound checks that reading or deleting a missing session or record returns ErrNotFound, and that the error
// still equals wire.NotOK.
func TestErrNotFound(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		address, _ := storetest.Serve(t, storetest.NewMemory(t), "")
		c, err := client.Dial(address.String())
		testutil.OK(t, err)
		defer c.Close()

		ctx, key := t.Context(), []byte("missing")
		_, getErr := c.Get(ctx, key)
		_, loadErr := c.Load(ctx, key, true)
		for method, err := range map[string]error{
			"Get":    getErr,
			"Have":   c.Have(ctx, key),
			"Remove": c.Remove(ctx, key),
			"Load":   loadErr,
			"Erase":  c.Erase(ctx, key, wire.Condition{}),
		} {
			if err != client.ErrNotFound || err != wire.NotOK {
				t.Errorf("%s: got %v, want ErrNotFound, equal to wire.NotOK", method, err)
			}
		}
	})
}
