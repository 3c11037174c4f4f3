package keyspace

import (
	"context"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/wire/store"
)

// OpenMergedRead starts a merged read of the record first for client, which calls of Load can join until send is
// called. Outside tests, the scheduler decides which calls join.
func (e *Engine) OpenMergedRead(ctx context.Context, client *access.Client, first store.Name) (send func()) {
	m := e.mergers.of(client, first.DB)
	r := &mergedRead{names: []store.Name{first}, done: make(chan struct{})}
	m.loads.Add(1)
	m.open = r
	return func() {
		m.send(ctx, e.store.Keyspace, r)
		m.loads.Add(-1)
	}
}
