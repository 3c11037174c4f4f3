package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// maxAddressesPerName limits how many addresses of one host name are probed.
const maxAddressesPerName = 16

// A probed is the result of a hello request to a peer.
type probed struct {
	probe.Hello
	peer peernet.Peer
	err  error
}

// probeEach sends hello requests to the peers concurrently, and returns the results in the same order.
func (m *Member) probeEach(ctx context.Context, peers []peernet.Peer) []probed {
	all := make([]probed, len(peers))
	var wg sync.WaitGroup
	for i, to := range peers {
		all[i].peer = to
		wg.Go(func() { all[i].Hello, all[i].err = m.Others.Probe(ctx, to) })
	}
	wg.Wait()
	return all
}

// probeShared is like probeEach, but allows for addresses that several nodes share. Such an address may lead to this
// node itself, or to another node without a leader. probeShared then closes the connection, so that a load balancer can
// choose again next time. If a host name has several addresses, it also appends a result for each.
func (m *Member) probeShared(ctx context.Context, peers []peernet.Peer) []probed {
	all := m.probeEach(ctx, peers)
	var more []string
	for _, h := range all {
		isDeadEnd := h.err == nil && (h.ID == m.ID || h.Leader.Address == "")
		if h.peer.ID != "" || !isDeadEnd {
			continue
		}
		m.Peers.Drop(h.peer)
		if addresses := m.Peers.Expand(ctx, h.peer.Address); len(addresses) > 1 {
			more = append(more, addresses[:min(len(addresses), maxAddressesPerName)]...)
		}
	}
	return append(all, m.probeEach(ctx, m.peersAt(more))...)
}

// peersAt returns a peer without a server ID for each of the addresses, except the address that this node advertises.
func (m *Member) peersAt(addresses []string) (peers []peernet.Peer) {
	for _, address := range addresses {
		if address != m.Address {
			peers = append(peers, peernet.Peer{Address: address})
		}
	}
	return peers
}

// A JoinTarget describes the nodes at the addresses that an operator has asked this node to join.
type JoinTarget struct {
	// HasSelf is set if an address leads to this node.
	HasSelf bool
	// HasOthers is set if another node responds.
	HasOthers bool
	// IsOwnCluster is set if the addresses lead to a cluster of several nodes that has admitted this node, and to no
	// other such cluster.
	IsOwnCluster bool
}

// ExamineJoinTarget probes the nodes at addresses. It changes nothing.
func (m *Member) ExamineJoinTarget(ctx context.Context, addresses []string) JoinTarget {
	target := JoinTarget{HasSelf: slices.Contains(addresses, m.Address)}
	var isAdmitted, hasOtherCluster, hasSilentNode bool
	for _, h := range m.probeShared(ctx, m.peersAt(addresses)) {
		if h.err != nil {
			// A host name may have an address of another IP version, on which nothing listens.
			hasSilentNode = hasSilentNode || slices.Contains(addresses, h.peer.Address)
			continue
		}
		if h.ID == m.ID {
			target.HasSelf = true
			continue
		}
		target.HasOthers = true
		_, isMember := m.Raft.Member(h.ID)
		followsAnotherNode := h.Leader.ID != "" && h.Leader.ID != h.ID
		switch {
		case h.KnowsRequester():
			isAdmitted = isAdmitted || isMember || h.Phase == datadir.PhaseMember
		case !isMember && followsAnotherNode:
			hasOtherCluster = true
		}
	}
	members := len(m.Raft.Members()) // A node that is still receiving its first snapshot knows no members.
	hasOnlySelf := target.HasSelf && !target.HasOthers && !hasSilentNode
	if hasOnlySelf {
		target.IsOwnCluster = members > 1
	} else {
		target.IsOwnCluster = members != 1 && isAdmitted && !hasOtherCluster
	}
	return target
}
