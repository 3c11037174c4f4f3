package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// Settings are what a replica needs to know of its node's Config, which says more of those that have the same names.
type Settings struct {
	Dir         string
	RaftLog     raftlog.Kind
	Logger      *slog.Logger
	Sessions    uint64
	MaxBytes    int64
	Heartbeat   time.Duration
	Lease       time.Duration
	DiskTimeout time.Duration
	SlowDisk    time.Duration
	DiskReserve int64
	BatchBytes  int
	InFlight    int
	Waiting     int
	LogBytes    int64

	ResetAdvice string // what to do with a directory that the node can't go on with
	Observer    Observer
	WallClock   func() time.Time
	Timing      Timing
	Hooks       Hooks
}

// Timing are the times that are nobody's setting.
type Timing struct {
	Clock        time.Duration // see clockTick
	ClockTimeout time.Duration // see clockTimeout
	Flush        time.Duration // of the state file; 0: what package state has
	QuorumCheck  time.Duration // see quorumCheckTimeout
	Raft         raftnode.Timing
}

// DefaultTiming are the times of a node that is no simulation's.
func DefaultTiming() Timing {
	return Timing{Clock: clockTick, ClockTimeout: clockTimeout, QuorumCheck: quorumCheckTimeout}
}

// An Observer counts what a replica does. Any goroutine may call it.
type Observer interface {
	ObserveBatch(operations, bytes int, waited, took time.Duration)
	Applied(took time.Duration) // entries that were committed together
	ObserveQuorumCheck(took time.Duration)
	ObserveLogWrite(bytes int, took time.Duration)
	Flushed(took time.Duration, sessions, deletes int)
	Dropped(expired, evicted, records int)
	ObserveCampaign() // for election
	ObserveLeaderChange(by serverid.ID)
}

// Questions are what a replica asks other nodes, or of its Store about them. A test may leave any out.
type PeerCalls struct {
	Term  func(ctx context.Context, to peernet.Peer, answered func(uint64, error)) (forget func())
	Index func(ctx context.Context, leader peernet.Peer, proof TermProof) (ReadIndex, error)
	Clock func(ctx context.Context, to peernet.Peer) (ClockResponse, error)

	EpochEnds          func(before, now uint64) bool // whether an epoch of the seal key ends between; nil without one
	OnSnapshotReceived func() error                  // see state.Options

	// See raftnode.Options.
	Connect              func(context.Context, peernet.Peer) (<-chan struct{}, error)
	Drop                 func(peernet.Peer)
	CheckSnapshotSupport func(id serverid.ID, address string) error
	OnLogRollback        func(id serverid.ID, acked, last uint64)
}

// adviseForeign says what to do about files that don't belong together, after why they don't.
func (s *Settings) adviseForeign(err error) error {
	if errors.Is(err, raftlog.ErrForeign) {
		return fmt.Errorf("%w; %s", err, s.ResetAdvice)
	}
	return err
}
