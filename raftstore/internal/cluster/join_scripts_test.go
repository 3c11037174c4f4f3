package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// startStandalone starts the standalone nodes n1, n2 and so on, and returns them with their peer addresses.
func startStandalone(t *testing.T, count int, changes ...func(*raftstore.Config)) (nodes []*testcluster.Node,
	addresses []string) {
	c := testcluster.New(t)
	for i := range count {
		n := rafttest.StartNode(t, c, fmt.Sprint("n", i+1), changes...)
		testcluster.Eventually(t, n.Ready)
		nodes, addresses = append(nodes, n), append(addresses, n.Config.Peer)
	}
	return nodes, addresses
}

// TestJoinOnAllHosts runs the same Join on all nodes at once, and then again.
func TestJoinOnAllHosts(t *testing.T) {
	for name, c := range map[string]struct {
		listed           int // how many nodes the command names
		hasData, discard bool
	}{
		"one address":               {1, true, true},
		"all addresses":             {3, false, false},
		"all addresses and data":    {3, true, false},
		"all addresses and discard": {3, true, true},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			nodes, addresses := startStandalone(t, 3)
			if c.hasData {
				rafttest.Add(t, nodes[0].Store, 1)
			}
			joinAll := func(discard bool) (ids [3]string) {
				rafttest.RunConcurrently(len(nodes), func(i int) {
					err := nodes[i].Join(rafttest.CtxFor(t, time.Minute), addresses[:c.listed], discard)
					if err != nil {
						t.Errorf("n%d: %v", i+1, err)
					}
					ids[i] = nodes[i].Status().ID
				})
				return ids
			}
			if first, second := joinAll(c.discard), joinAll(true); first != second {
				t.Errorf("the repeat changed the server IDs from %v to %v", first, second)
			}
			nodes[0].Voters("n1", "n2", "n3")
			if c.hasData {
				rafttest.WantSession(t, nodes[2].Store, 1)
			}
		})
	}
}

func TestMemberJoinsNoOtherCluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		nodes, at := startStandalone(t, 4)
		rafttest.MustJoin(t, nodes[1], nodes[0], false)
		rafttest.MustJoin(t, nodes[3], nodes[2], false)
		nobody := testcluster.FreeAddress(t)
		for want, lists := range map[string][][]string{
			"leave that cluster first": {{at[2]}, {at[1], at[2]}, at},
			"no other node responds":   {{nobody}, {at[1], nobody}},
		} {
			for _, list := range lists {
				err := nodes[1].Join(rafttest.CtxFor(t, time.Second), list, true)
				if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), want) {
					t.Errorf("joining %v: got %v, want %q", list, err, want)
				}
			}
		}
	})
}

// TestJoinRepeatedDuringTransfer checks that a script can repeat a Join that has timed out because the store is large.
func TestJoinRepeatedDuringTransfer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		nodes, at := startStandalone(t, 2)
		rafttest.AddBulk(t, nodes[0], 300_000)
		rafttest.TrimLogsPast(t, 1, nodes[0])
		hold := nodes[1].Hold(100_000)
		for range 2 {
			err := nodes[1].Join(rafttest.CtxFor(t, 2*time.Second), at[:1], true)
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want a timeout", err)
			}
		}
		hold.Release()
		testutil.OK(t, nodes[1].Join(rafttest.Ctx(t), at[:1], true))
	})
}

const balancerAddress = "127.0.0.99:7001"

// A balancedNetwork connects the dials of balancerAddress to each of its backends in turn.
type balancedNetwork struct {
	raftstore.Network
	backends []string
	dials    atomic.Int32
}

func (n *balancedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == balancerAddress {
		address = n.backends[int(n.dials.Add(1)-1)%len(n.backends)]
	}
	return n.Network.Dial(ctx, address)
}

func TestJoinThroughBalancer(t *testing.T) {
	for name, setting := range map[string][]string{"setting": {balancerAddress}, "command": nil} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c := testcluster.Start(t, 1)
			member := c.Leader().Config.Peer
			n := rafttest.StartNode(t, c, "n2", func(cfg *raftstore.Config) {
				cfg.Network = &balancedNetwork{Network: cfg.Network, backends: []string{cfg.Peer, member}}
				cfg.Join = setting
			})
			if setting == nil {
				testutil.OK(t, n.Join(rafttest.Ctx(t), []string{balancerAddress}, false))
			}
			n.Voters("n1", "n2")
		})
	}
}

// TestJoinThroughSharedName uses a host name that always lists the new nodes first.
func TestJoinThroughSharedName(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startNamedCluster(t)
		c.dns.Set("cache", "127.0.0.4", "127.0.0.5", "127.0.0.9", "127.0.0.1")
		for i := 4; i <= 5; i++ {
			c.start(c.Add(fmt.Sprint("n", i), func(cfg *raftstore.Config) {
				cfg.Peer, cfg.Join = fmt.Sprintf("127.0.0.%d:7001", i), []string{"cache:7001"}
			}))
		}
		c.Nodes["n1"].Voters("n1", "n2", "n3", "n4", "n5")
	})
}
