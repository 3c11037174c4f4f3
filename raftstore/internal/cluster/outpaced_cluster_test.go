package cluster_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// A slowNetwork sends 20 kB per second on each connection that it dials.
type slowNetwork struct{ raftstore.Network }

func (n slowNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return slowConn{c}, nil
}

type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (written int, err error) {
	for chunk := range slices.Chunk(b, 2000) {
		if written > 0 {
			time.Sleep(100 * time.Millisecond)
		}
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// TestLeaderNamesOutpacedNode makes each snapshot transfer outlast the leader's Raft log, until the writes end.
func TestLeaderNamesOutpacedNode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 1, func(cfg *raftstore.Config) { cfg.Network = slowNetwork{cfg.Network} })
		leader := c.Leader()
		rafttest.AddBulk(t, leader, 150_000)
		rafttest.TrimLogsPast(t, 1, leader)
		n2 := rafttest.StartNode(t, c, "n2", func(cfg *raftstore.Config) { cfg.Join = []string{leader.Config.Peer} })
		for i := 0; !strings.Contains(leader.Status().Outpaced, "than n2 can"); i++ {
			if i == 30 {
				t.Fatal("the leader does not name n2")
			}
			synctest.Sleep(3 * time.Second)
			rafttest.Add(t, leader.Store, i)
			testutil.OK(t, rafttest.TrimLog(leader.Store, 1))
		}
		if rafttest.ReceivedIndex(t, n2.Config.Dir) == 0 {
			t.Error("the leader has named n2 during the first transfer")
		}
		testutil.Eventually(t, "the warning ends", func() bool { return leader.Status().Outpaced == "" })
	})
}
