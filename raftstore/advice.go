package raftstore

import (
	"errors"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// withAdvice appends instructions for the operator to err if err reports damaged or unrecognized files. It returns any
// other error unchanged.
func (c Config) withAdvice(err error) error {
	for _, damaged := range []error{raftlog.ErrDamaged, boltfile.ErrDamaged, walfile.ErrDamaged, state.ErrForeign} {
		if errors.Is(err, damaged) {
			return fmt.Errorf("%w; %s", err, c.resetAdvice())
		}
	}
	return err
}

// resetAdvice tells the operator how to start again when the data directory is unusable. The advice is always to empty
// the directory: a Raft log cannot be repaired safely, because it also stores the node's votes.
func (c Config) resetAdvice() string {
	switch {
	case c.Peer == "":
		return fmt.Sprintf("empty %s and start the node again: it starts with no data", c.Dir)
	case len(c.Cluster) > 1 || len(c.Join) > 0:
		return fmt.Sprintf("empty %s and start the node again: it rejoins its cluster and copies the data from the "+
			"other members", c.Dir)
	default:
		return fmt.Sprintf("empty %s and start the node with the address of another member to join; a standalone "+
			"node starts with no data", c.Dir)
	}
}
