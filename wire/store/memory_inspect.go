package store

import (
	"context"

	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// This file implements most of [inspect.Inspector].

func (m memoryExtension) Counter() *hot.Counter { return &m.requests }

func (m memoryExtension) Hot(ctx context.Context, q hot.Query) (hot.Report, error) {
	return m.requests.Sample(ctx, q)
}

func (m memoryExtension) WalkSizes(ctx context.Context, db uint8, prefix []byte, visit func([]byte, int64)) error {
	for cursor := uint64(0); ctx.Err() == nil; {
		next, err := m.scanSizes(db, cursor, string(prefix), visit)
		if err != nil || next == 0 {
			return err
		}
		cursor = next
	}
	return ctx.Err()
}

// scanSizes performs one step of WalkSizes.
func (m *Memory) scanSizes(db uint8, cursor uint64, prefix string, visit func([]byte, int64)) (next uint64, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return 0, wire.Disconnected
	}
	found, next := m.databases[db].scan(cursor, inspect.WalkStep, prefix, m.now())
	for _, f := range found {
		if internalkey.IsReserved(f.Key) {
			continue
		}
		x := m.items[itemKey{space: db + 1, id: f.Key}]
		size := int64(len(x.id) + len(x.data))
		if x.tree != 0 {
			size += int64(m.trees[treeID{db, x.tree}].bytes)
		}
		visit([]byte(f.Key), size)
	}
	return next, nil
}
