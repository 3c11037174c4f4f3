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
// choose again next time. If a host name has several addresses, and expand is true for the node that has responded,
// probeShared also appends a result for each address.
func (m *Member) probeShared(ctx context.Context, peers []peernet.Peer, expand func(probed) bool) []probed {
	all := m.probeEach(ctx, peers)
	var more []peernet.Peer
	for _, h := range all {
		if h.peer.ID != "" || h.err != nil {
			continue
		}
		if h.ID == m.ID || h.Leader.Address == "" {
			m.Peers.Drop(h.peer)
		}
		if !expand(h) {
			continue
		}
		if addresses := m.Peers.Expand(ctx, h.peer.Address); len(addresses) > 1 {
			for _, address := range addresses[:min(len(addresses), maxAddressesPerName)] {
				more = append(more, peernet.Peer{Address: address})
			}
		}
	}
	return append(all, m.probeEach(ctx, more)...)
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
	// Foreign is the name of a node in a working cluster of several nodes that has not admitted this node, or "".
	Foreign string
	// Chosen holds the addresses of the nodes that this node would ask to admit it (see joinchoice.go).
	Chosen []string
	// IsForming is set if several other nodes respond, and none is in a working cluster of several nodes.
	IsForming bool
	// IsClusterWithData is set if the chosen nodes are in a cluster of several nodes that is not known to be empty.
	IsClusterWithData bool
	// Bypassed is the name of another node that has data while the chosen nodes are empty, or "".
	Bypassed string
}

// ExamineJoinTarget probes the nodes at addresses. It changes nothing.
func (m *Member) ExamineJoinTarget(ctx context.Context, addresses []string) JoinTarget {
	target := JoinTarget{HasSelf: slices.Contains(addresses, m.Address)}
	all := m.probeShared(ctx, m.peersAt(addresses), func(probed) bool { return true })
	chosen, rank := m.chooseJoinTarget(all)
	for _, h := range chosen {
		target.Chosen = append(target.Chosen, h.peer.Address)
	}
	if rank == rankNone || rank == rankLeaderless {
		target.Chosen = addresses // Any of the nodes may be the first to become available.
	}
	isChosenEmpty := !slices.ContainsFunc(chosen, probed.mayHaveData)
	target.IsClusterWithData = rank == rankCluster && !isChosenEmpty
	others := make(map[string]bool)
	var isAdmitted, hasSilentNode bool
	for _, h := range all {
		if h.err != nil {
			// A host name may have an address of another IP version, on which nothing listens.
			hasSilentNode = hasSilentNode || slices.Contains(addresses, h.peer.Address)
			continue
		}
		if h.ID == m.ID {
			target.HasSelf = true
			continue
		}
		others[h.Name()] = true
		if isChosenEmpty && h.hasData() {
			target.Bypassed = h.Name()
		}
		_, isMember := m.Raft.Member(h.ID)
		_, followsMember := m.Raft.Member(h.Leader.ID)
		hasForeignLeader := h.Leader.ID != "" && !isMember && !followsMember
		switch {
		case h.KnowsRequester():
			isAdmitted = isAdmitted || isMember || h.Phase == datadir.PhaseMember
		case hasForeignLeader && h.hasCompany():
			target.Foreign = h.Name()
		}
	}
	target.HasOthers = len(others) > 0
	target.IsForming = len(others) > 1 && rank < rankCluster
	members := len(m.Raft.Members()) // A node that is still receiving its first snapshot knows no members.
	hasOnlySelf := target.HasSelf && !target.HasOthers && !hasSilentNode
	if hasOnlySelf {
		target.IsOwnCluster = members > 1
	} else {
		target.IsOwnCluster = members != 1 && isAdmitted && target.Foreign == ""
	}
	return target
}
