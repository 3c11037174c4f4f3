package raftstore

import (
	"context"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire"
)

// Checking the cluster level
//
// The cluster level is the version of the formats and operations that all members support. If the level is too low for
// an operation, callers fall back to older operations, which may not be atomic. "Too low" must therefore be true of the
// cluster, and not only of this node. The invariants are:
//
//  1. The level never falls. If this node's state has a level, the cluster has it too.
//  2. A lower level in this node's state proves nothing, because the node may be catching up. The node obtains a read
//     index (Raft thesis, section 6.4) after the request has arrived. The leader reports the level with the read index.
//     If the leader runs a release that does not, the node applies the log up to the read index and then checks its own
//     state.
//  3. A new cluster starts at level.First, and its leader raises the level immediately. Requests wait for the raise,
//     and the node is not ready until then; see cluster.Member.LevelSettled.
//
// Every operation that depends on the level goes through hasLevel.

// hasLevel reports whether the cluster's format level is at least want. If this node's state already has that level,
// hasLevel returns true without blocking. It returns false only after confirming the level with the leader. It returns
// the same errors as upToDateNode.
func (s *Store) hasLevel(ctx context.Context, want int) (has bool, err error) {
	if has = s.node.Load().State.Level() >= want; has || mutant.OwnLevel {
		return has, nil
	}
	err = s.retry(ctx, func(n *node) error {
		if has = n.State.Level() >= want; has {
			return nil
		}
		if !n.member.LevelSettled() {
			return errRetry
		}
		at, err := n.readIndex(ctx)
		if err != nil || at.Level != 0 && at.Level < want {
			return err
		}
		err = n.waitForIndex(ctx, at.Index)
		if has = n.State.Level() >= want; err == nil && !has && at.Level != 0 {
			// The leader reported a sufficient format version, but this node does not have it yet: the log entry that
			// raised the version comes after at.Index. Ask the leader for a newer index.
			return errRetry
		}
		return err
	})
	if err != nil {
		return false, s.leaderWaitError(ctx)
	}
	return has, nil
}

// requireLevel checks that the cluster's level (the version of its data formats) is at least want. It returns
// wire.UnknownRequest if the level is lower, and wire.Disconnected if the level could not be confirmed.
func (s *Store) requireLevel(ctx context.Context, want int) error {
	switch has, err := s.hasLevel(ctx, want); {
	case err != nil:
		return wire.Disconnected
	case !has:
		return wire.UnknownRequest
	}
	return nil
}

// requireLevelToRead is like requireLevel, but for reads. In ReadLocal mode, a node that has caught up trusts its own
// copy of the cluster's format level and does not ask the leader.
func (s *Store) requireLevelToRead(ctx context.Context, want int) error {
	if n := s.node.Load(); s.readsLocally(n) && n.member.LevelSettled() && n.State.Level() < want {
		return wire.UnknownRequest
	}
	return s.requireLevel(ctx, want)
}
