package raftstore

import (
	"errors"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// Why a Store can't be opened, or has stopped. Statuses ([github.com/distcache/distcache/wire.Status]) are what its
// calls as a Store return.
var (
	// ErrInUse is returned by Open when another process has the data directory.
	ErrInUse = errs.ErrInUse
	// ErrForeign is returned by Open for a directory that does not fit: another node's, of an earlier version, or files
	// that don't belong together.
	ErrForeign = raftlog.ErrForeign
	// ErrLeft is what Err returns after Leave, and Open for a directory whose node has left.
	ErrLeft = errs.ErrLeft
	// ErrRemoved is what Err returns when the cluster has removed this node, and Open for its directory from then on.
	ErrRemoved = errs.ErrRemoved
	// ErrDiverged is what Err returns when this node's state differs from that of a majority of its cluster, and Open
	// for its directory until [Rejoin] or [Recover] is called. It also matches ErrForeign.
	ErrDiverged = datadir.ErrDiverged
	// ErrClosed is what Err returns after Close.
	ErrClosed = errs.ErrClosed
	// ErrDisk is what Err returns when the log or the state file can't be written, or not in time.
	ErrDisk = raftlog.ErrDisk
)

// What a call about membership can come to, besides an error of the context.
var (
	// ErrNoLeader is returned when no leader could be found in time.
	ErrNoLeader = errs.ErrNoLeader
	// ErrRefused is returned, with the reason, when the leader or the node itself will not do it.
	ErrRefused = errs.ErrRefused
	// ErrOwnSessions is the reason for which a node with sessions does not join a cluster.
	ErrOwnSessions = errors.New("joining would discard them")
	// ErrNoPeerPort is the reason for which a node that others can't reach does not join a cluster.
	ErrNoPeerPort = errors.New("this node has no address at which other nodes reach it")
)

// ErrBusy is returned by Compact, with the reason, when another time may be better: sessions change faster than they
// can be copied, another node is still being sent the file as it was before the last Compact, or this one is taking
// over a snapshot.
var ErrBusy = errors.New("busy")

// ErrLater is returned by Open, and by what works on a stopped node's files, for what a later version of this program
// has written. That one reads it; nothing has been changed.
var ErrLater = level.ErrLater

// What became of a request that the leader was asked to carry out, or this node as the leader; see package batch.
var (
	errRetry          = batch.ErrRetry
	errOutcomeUnknown = batch.ErrOutcomeUnknown
	errFull           = batch.ErrFull
)

func refuse(format string, args ...any) error { return errs.Refuse(format, args...) }
