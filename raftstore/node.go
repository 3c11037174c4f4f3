package raftstore

import (
	"sync/atomic"

	"github.com/distcache/distcache/raftstore/internal/cluster"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A node combines a Raft replica with its cluster membership and its catch-up status. A Store has one node at a time,
// and replaces the node when it discards its state to join another cluster.
type node struct {
	*replica.Replica
	member  *cluster.Member
	pace    *cluster.PaceWatch
	catchUp atomic.Pointer[catchUpStatus] // the result of the latest readiness check; never nil
}

// logTimeAhead returns how many milliseconds the log time (the clock by which data expires) is ahead of the voters'
// wall clocks. Callers use it to convert expiry times to wall-clock time for operators and backups.
//
// It returns 0 if the difference is at most a second. It also returns 0 if the log time is behind, because the next log
// entry corrects that.
func (n *node) logTimeAhead() int64 {
	if d := -n.Clock.Behind(); d > logtime.MaxSkew {
		return d.Milliseconds()
	}
	return 0
}
