package metrics_test

import (
	"context"
	"math"
	"testing"

	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// TestEveryStatusIsCountedOnce checks that the labels of distcache_requests_total match the counters of server.Stats.
func TestEveryStatusIsCountedOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		reg := metrics.New()
		at := serve(t, reg, store.Func(func(_ context.Context, r *store.Request) store.Result {
			return store.Result{Err: wire.Status(r.ID[0]).Err()}
		}))
		c, err := client.Dial(at.String(), client.WithTimeout(2*testutil.Timeout))
		testutil.OK(t, err)
		defer c.Close()
		const statuses = math.MaxUint8 + 1
		for status := range statuses {
			_ = c.Remove(t.Context(), []byte{byte(status)}) // The error is the status.
		}

		families, err := reg.Gather()
		testutil.OK(t, err)
		total := 0.0
		for _, family := range families {
			if family.GetName() != "distcache_requests_total" {
				continue
			}
			for _, m := range family.Metric {
				operation, status, n := m.Label[0].GetValue(), m.Label[1].GetValue(), m.Counter.GetValue()
				if total += n; operation == "remove" && n == 0 {
					t.Errorf("no response was counted as %s", status)
				}
			}
		}
		if total != statuses {
			t.Errorf("counted %v responses, want %d", total, statuses)
		}
	})
}
