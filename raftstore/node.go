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
// wall clocks. Subtract it to convert a log time to a wall-clock time.
//
// The result is the skew that the state has recorded, so that a client's deadline converts back exactly. If that skew
// is more than a second too short, as it is while one clock is still ahead, the result is the measured skew.
func (n *node) logTimeAhead() int64 {
	recorded, measured := int64(n.State.ClockSkew()), -n.Clock.Behind().Milliseconds()
	if measured > recorded+logtime.MaxSkew.Milliseconds() {
		return measured
	}
	return recorded
}

// wallTime returns the time with which clients' deadlines are compared, in Unix milliseconds. It is the log time less
// its recorded skew, or the median of the voters' clocks if that is later, because the next log entry then catches up.
func (n *node) wallTime() int64 {
	return int64(n.Clock.Read()) + max(n.Clock.Behind().Milliseconds(), -int64(n.State.ClockSkew()))
}
