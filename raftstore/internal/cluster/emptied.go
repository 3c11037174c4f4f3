package cluster

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Members whose data directory was emptied
//
// A node with an empty directory cannot tell whether it is new or has lost its disk, and its settings need not name its
// cluster. But the other members keep dialing its address under its old server ID. Such a connection is a claim
// (peernet.Claim), which members of every release make. The rules are:
//
//  1. A claim counts only if its sender is a member of a cluster. If the sender has a leader, that leader must not deny
//     that the old server ID is a member.
//  2. A new node waits for a claim for one heartbeat timeout before it starts a cluster by itself. A leader dials an
//     unreachable member more often than that. If a claim arrives, the node joins the sender's cluster instead.
//  3. A node that is trying to bootstrap or join a cluster follows a claim if no address in its settings leads to a
//     cluster.
//  4. A node that started a cluster by itself still follows a claim, as long as that cluster has never had another
//     member. If the node has never stored anything, it joins the sender's cluster. Otherwise it stops and keeps its
//     data.
//
// A recovered node ignores claims, because an operator has separated it from the old members on purpose. A node with
// data also ignores the claim of a cluster with the same -cluster list until that cluster is known to have stored
// something, because an unused cluster will dissolve (see split.go).

// A Claimant is a member of another cluster that counts this node as a member too.
type Claimant struct {
	Name string
	// Through lists the addresses through which to join that cluster: the claimant's, and its leader's if it has one.
	Through []string
}

// verifyClaim checks that the sender of c is a cluster member, and that its cluster still counts this node's old server
// ID as a member (rule 1). It returns the sender, or nil if the claim must be ignored.
func (m *Member) verifyClaim(c peernet.Claim) *Claimant {
	ctx, cancel := context.WithTimeout(m.Context, 2*m.Timing.Hello)
	defer cancel()
	h, err := m.Others.Probe(ctx, peernet.Peer{Address: c.From.Address})
	if err != nil || h.ID != c.From.ID || h.Phase != datadir.PhaseMember || mutant.IgnoreClaims {
		return nil
	}
	sameList := h.ClusterListHash != "" && h.ClusterListHash == m.clusterListHash()
	senderMayDissolve := sameList && (h.Cluster == nil || h.Cluster.Unused)
	if senderMayDissolve && !m.State.Unused() {
		return nil
	}
	if out, err := m.callLeaderOf(ctx, &h, peerrpc.OpMember, &request{ID: c.To}); err == nil && !out.Member {
		return nil
	}
	through := []string{c.From.Address}
	if h.Leader.ID != h.ID && peernet.CheckAddress(h.Leader.Address) == nil {
		through = append(through, h.Leader.Address)
	}
	return &Claimant{h.Name(), through}
}

// awaitClaim waits until a verified member of another cluster dials this node under an old server ID, and returns that
// member. It returns nil when ctx is done.
func (m *Member) awaitClaim(ctx context.Context) *Claimant {
	for ctx.Err() == nil {
		select {
		case c := <-m.Layer.Claims():
			if by := m.verifyClaim(c); by != nil {
				return by
			}
		case <-ctx.Done():
		}
	}
	return nil
}

// pendingClaim is like awaitClaim, but examines only one claim that has already arrived.
func (m *Member) pendingClaim() *Claimant {
	select {
	case c := <-m.Layer.Claims():
		return m.verifyClaim(c)
	default:
		return nil
	}
}

// startAlone starts a cluster whose only member is this node, unless a cluster claims the node first (rule 2).
func (m *Member) startAlone() error {
	if m.Layer != nil {
		ctx, cancel := context.WithTimeout(m.Context, m.Heartbeat)
		defer cancel()
		if by := m.awaitClaim(ctx); by != nil {
			// Persist the addresses first. The claims end once the leader acts on the join request, so a node that
			// restarted then would start a cluster of its own, possibly with a server ID that the leader has admitted.
			if err := m.Dir.ChangeIfServer(m.ID, func(id *datadir.Identity) { id.Join = by.Through }); err != nil {
				return err
			}
			m.NoteClaim(by)
			m.Tasks.Go(func() { m.join(by.Through) })
			return nil
		}
	}
	if err := m.Dir.ChangeIfServer(m.ID, func(id *datadir.Identity) { id.Alone = true }); err != nil {
		return err
	}
	if err := m.bootstrap([]raftnode.Member{{ID: m.ID, Address: m.Address}}); err != nil {
		return err
	}
	m.leadAlone()
	return nil
}

// leadAlone makes this node, the only voter, the leader without waiting for an election timeout. It also starts to
// watch for claims (rule 4).
func (m *Member) leadAlone() {
	m.Raft.StartElection(m.Context)
	if m.Layer == nil || !m.Dir.Identity().Alone {
		return
	}
	m.Tasks.Go(func() {
		for by := m.awaitClaim(m.Context); by != nil && m.Dir.Identity().Alone; by = m.awaitClaim(m.Context) {
			if m.CheckStandalone() == nil {
				m.OnClaimed(by)
			}
		}
	})
}

// recordCompany records in node.json that this node's cluster has had a second member. From then on, the node ignores
// other clusters that dial it as their member (rule 4).
func (m *Member) recordCompany() {
	if !m.Dir.Identity().Alone || len(m.Raft.Members()) < 2 {
		return
	}
	m.changeIdentityOrRetry(func(id *datadir.Identity) { id.Alone = false })
}

// claimedAddresses returns the addresses of a cluster that claims this node, if none of the given addresses leads to a
// cluster (rule 3). Otherwise it returns nil.
func (m *Member) claimedAddresses(given []string) []string {
	if m.Dir.Identity().Phase != datadir.PhaseNew {
		return nil // A cluster has admitted this server ID, which must never be in two clusters.
	}
	by := m.pendingClaim()
	if by == nil || m.anyNodeAt(given, func(h *probe.Hello) bool { return h.Phase == datadir.PhaseMember }) {
		return nil
	}
	m.NoteClaim(by)
	return by.Through
}

// anyNodeAt reports whether the hello response from one of the addresses satisfies ok.
func (m *Member) anyNodeAt(addresses []string, ok func(*probe.Hello) bool) bool {
	return slices.ContainsFunc(addresses, func(address string) bool {
		h, err := m.Others.Probe(m.Context, peernet.Peer{Address: address})
		return err == nil && ok(&h)
	})
}

// NoteClaim records and logs that this node has lost its data directory, and is rejoining the cluster of the member by.
func (m *Member) NoteClaim(by *Claimant) {
	m.Claimed.Store(true)
	m.Logger.Warn("a cluster has a member with this node's name and address, but this node's data directory was "+
		"empty: joining that cluster as the member's replacement (if that cluster is obsolete, stop it and empty this "+
		"node's directory again)", "contacted by", by.Name, "through", by.Through)
}
