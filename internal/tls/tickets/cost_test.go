package tickets

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A countingStore counts reads, writes, and the bytes of keys and values transferred.
type countingStore struct {
	store.Records
	loads, stores, bytes atomic.Int64
}

func (c *countingStore) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	r, err := c.Records.Load(ctx, key, value)
	c.loads.Add(1)
	c.bytes.Add(int64(len(key) + len(r.Value)))
	return r, err
}

func (c *countingStore) Put(ctx context.Context, key []byte, r wire.Record, cond wire.Condition) (uint64, error) {
	c.stores.Add(1)
	c.bytes.Add(int64(len(key) + len(r.Value)))
	return c.Records.Put(ctx, key, r, cond)
}

// TestCostOfAFleet checks that a thousand agents put little load on the store during one simulated hour that includes a
// key rotation. The agents write no files.
func TestCostOfAFleet(t *testing.T) {
	testutil.Large(t)
	const agents, long = 1000, time.Hour
	memory := store.NewMemory(0)
	defer memory.Close()
	c := &countingStore{Records: memory}
	set, err := Create(t.Context(), c, "web", 8*time.Hour, 24*time.Hour)
	testutil.OK(t, err)
	now := set.Keys[1].From.Add(-long / 2)
	fleet := make([]*Agent, agents)
	due := make([]time.Time, agents)
	for i := range fleet {
		fleet[i] = &Agent{opts: Options{Store: c, now: func() time.Time { return now }},
			sets:   []*followedSet{{Follower: Follow("web", slog.New(slog.DiscardHandler))}},
			status: []Status{{Set: "web", Format: "nginx", File: fmt.Sprintf("/run/dc_client/%d", i), Shared: true}}}
		due[i] = now.Add(time.Duration(i) * set.PollInterval() / agents)
	}
	for end := now.Add(long); now.Before(end); now = now.Add(10 * time.Second) {
		for i, a := range fleet {
			if now.Before(due[i]) {
				continue
			}
			f := a.sets[0]
			due[i] = f.Poll(t.Context(), c, now)
			ring, _, _ := f.Ring(now)
			a.status[0].Key = ring.Current.ID
			a.publishReport(t.Context(), f)
		}
	}
	t.Logf("%.1f reads, %.1f writes and %.0f bytes per second", perSecond(&c.loads, long), perSecond(&c.stores, long),
		perSecond(&c.bytes, long))
	if perSecond(&c.loads, long) > 20 || perSecond(&c.stores, long) > 5 || perSecond(&c.bytes, long) > 4000 {
		t.Errorf("too much load: %d reads, %d writes, %d bytes", c.loads.Load(), c.stores.Load(), c.bytes.Load())
	}
}

func perSecond(n *atomic.Int64, d time.Duration) float64 { return float64(n.Load()) / d.Seconds() }
