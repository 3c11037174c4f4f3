package raftstore

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// A cluster has the high databases from level.HighDatabases on. Below that level, no request, limit, access rule or
// backup that names a high database reaches the Raft log, because some member could not apply the entry.

var _ optional.DatabaseCounter = storeExtension{}

// CountDatabases implements [optional.DatabaseCounter].
func (s storeExtension) CountDatabases(ctx context.Context) (int, error) {
	n, err := s.countDatabases(ctx)
	if err != nil {
		return 0, wire.Disconnected
	}
	return n, nil
}

// countDatabases returns the number of databases at the cluster's level. It returns the errors of hasLevel.
func (s *Store) countDatabases(ctx context.Context) (int, error) {
	if has, err := s.hasLevel(ctx, level.HighDatabases); !has {
		return codec.LowDatabases, err
	}
	return wire.Databases, nil
}

// checkDatabase returns wire.IDRange if db, which may hold pages, is a high database that the cluster lacks. It is for
// the methods of store.Keyspace, which fail with a wire.Status.
func (s *Store) checkDatabase(ctx context.Context, db uint8) error {
	if !codec.IsHighDB(db) {
		return nil
	}
	n, err := storeExtension{s}.CountDatabases(ctx)
	if err == nil && n < wire.Databases {
		return wire.IDRange
	}
	return err
}

// requireHighDatabases refuses an operator's request, unless the cluster has the high databases.
func (s *Store) requireHighDatabases(ctx context.Context) error {
	n, err := s.countDatabases(ctx)
	if err == nil && n < wire.Databases {
		return fmt.Errorf("%w: %w", ErrRefused, access.ErrNoHighDatabases)
	}
	return err
}
