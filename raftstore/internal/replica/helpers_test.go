package replica

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

func testSettings(t *testing.T) Settings {
	return Settings{
		Dir:         t.TempDir(),
		Logger:      slog.New(slog.DiscardHandler),
		Heartbeat:   10 * time.Second, // long enough that no node starts an election on its own
		Lease:       10 * time.Second,
		DiskTimeout: 10 * time.Second,
		SlowDisk:    time.Second,
		DiskReserve: -1,
		BatchBytes:  128 << 10,
		InFlight:    2,
		LogBytes:    64 << 20,
		Observer:    nopObserver{},
		WallClock:   time.Now,
		Timing:      DefaultTiming(),
	}
}

// nopObserver is an Observer that ignores all events.
type nopObserver struct{}

func (nopObserver) ObserveBatch(int, int, time.Duration, time.Duration) {}
func (nopObserver) ObserveApply(time.Duration)                          {}
func (nopObserver) ObserveQuorumCheck(time.Duration)                    {}
func (nopObserver) ObserveLogWrite(int, time.Duration)                  {}
func (nopObserver) ObserveFlush(time.Duration, int, int)                {}
func (nopObserver) ObserveDrop(int, int, int)                           {}
func (nopObserver) ObserveCampaign()                                    {}
func (nopObserver) ObserveLeaderChange(serverid.ID)                     {}

// newSession is the operation that opens Raft client session 1. The cluster uses client sessions to detect retried
// writes.
var newSession = entry.Op{Kind: entry.Session, Identity: entry.Identity{Origin: 1}}

// startLeader starts a cluster of three voters and one unreachable nonvoter, and returns the leader once it is serving.
// term replaces the request by which the leader asks other voters for their terms.
func startLeader(t *testing.T, term func(context.Context, peernet.Peer, func(uint64, error)) func()) *Replica {
	t.Helper()
	var members []raftnode.Member
	var nodes []*Replica
	for i := range 3 {
		own := datadir.NewIdentity(fmt.Sprintf("n%d", i+1))
		own.Incarnation = "00000001"
		id := own.ID()
		mux, err := peernet.Listen("127.0.0.1:0", peernet.Options{Network: testutil.NetworkOf(t),
			Logger: slog.New(slog.DiscardHandler), Serve: func(nc net.Conn, _, _ serverid.ID) { nc.Close() }})
		testutil.OK(t, err)
		t.Cleanup(func() { mux.Close() })
		address := mux.Addr().String()
		members = append(members, raftnode.Member{ID: id, Address: address})
		n, err := Open(t.Context(), testSettings(t), own,
			mux.Layer(peernet.Peer{ID: id, Address: address}), PeerCalls{Clock: accurateClock, Term: term},
			func(err error) { t.Error(err) })
		testutil.OK(t, err)
		t.Cleanup(func() { n.Close() })
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		testutil.OK(t, n.Raft.Bootstrap(members))
	}
	testutil.Eventually(t, "n1 is the leader", func() bool {
		nodes[0].Raft.StartElection(t.Context())
		return nodes[0].Leads()
	})
	testutil.OK(t, nodes[0].Raft.AddNonvoter("n4/00000001", "127.0.0.1:1"))
	synctest.Wait() // Callers change fields that the leader's loop also sets.
	return nodes[0]
}

// accurateClock is a PeerCalls.Clock that responds with the correct time.
func accurateClock(context.Context, peernet.Peer) (ClockResponse, error) {
	now := time.Now()
	return ClockResponse{wall: logtime.Moment{MS: logtime.Wall(now), At: now}, log: logtime.Moment{MS: 0, At: now}}, nil
}
