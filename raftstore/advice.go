package raftstore

import (
	"errors"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/recoverer"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// withAdvice appends instructions for the operator to err if err reports damaged or unrecognized files. It returns any
// other error unchanged.
func (c Config) withAdvice(err error) error {
	switch {
	case recoverer.IsSalvageable(err):
		return fmt.Errorf("%w; if no other node has the data, run dc_admin recover -data %s to keep it; otherwise %s",
			err, c.Dir, c.resetAdvice())
	case errors.Is(err, boltfile.ErrDamaged), errors.Is(err, state.ErrForeign):
		return fmt.Errorf("%w; %s", err, c.resetAdvice())
	case errors.Is(err, level.ErrLater):
		return fmt.Errorf("%w; if no node has run a later version, a file is damaged", err)
	}
	return err
}

// resetAdvice tells the operator how to start again when the data directory is unusable. The advice is always to empty
// the directory: a Raft log cannot be repaired safely, because it also stores the node's votes.
func (c Config) resetAdvice() string {
	switch {
	case c.Peer == "":
		return fmt.Sprintf("empty %s and start the node again: it starts with no data", c.Dir) + errs.QuorumFirst
	case len(c.Cluster) > 1 || len(c.Join) > 0:
		return fmt.Sprintf("empty %s and start the node again: it rejoins its cluster and copies the data from the "+
			"other members", c.Dir) + errs.QuorumFirst
	default:
		return fmt.Sprintf("empty %s and start the node with the address of another member to join; a standalone "+
			"node starts with no data", c.Dir) + errs.QuorumFirst
	}
}
