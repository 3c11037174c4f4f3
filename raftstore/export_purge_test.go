package raftstore

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// Stage commits one batch of a restore. Without items, it starts the restore.
func (s *Store) Stage(ctx context.Context, items []byte) error {
	_, err := s.writeClusterOp(ctx, entry.Op{Kind: entry.Stage, ID: []byte("restore"), Data: items})
	return err
}
