package raftstore

import (
	"sync/atomic"

	"github.com/distcache/distcache/raftstore/internal/cluster"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A node is a replica, its place in its cluster, and how it stands to the leader as far as is known. A Store has one,
// and gets a new one when it gives up its state to join a cluster.
type node struct {
	*replica.Replica
	member  *cluster.Member
	catchUp atomic.Pointer[catchUpStatus] // never nil
}

// ahead is how many ms the log's time is ahead of the voters' clocks, 0 for less than a second. People, and backups, go
// by the clocks. A log's time that is behind them makes up for it with the next entry, so that is no difference.
func (n *node) logTimeAhead() int64 {
	if d := -n.Clock.Behind(); d > logtime.MaxSkew {
		return d.Milliseconds()
	}
	return 0
}
