package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Cluster bootstrap
//
// Nodes with the same -cluster list bootstrap a cluster exactly once. One of them, the founder, writes the first Raft
// log entry. That entry is a configuration whose voters are the founder and the nodes that have promised to follow it.
// The other nodes receive the entry through normal replication.
//
//  1. A node promises to follow only one founder at a time, and persists the promise in node.json before it responds. A
//     member of a cluster makes no promises.
//  2. The founder needs promises from a majority of the list, including itself. Two founders cannot both have a
//     majority.
//  3. A node whose founder has not responded for a while may withdraw its promise if its Raft log is still empty.
//     It does so by taking a new server ID. The old ID never responds again, as if its disk had been lost while empty.
//  4. A node that has voted withdraws only if all other listed nodes respond and have empty logs. Otherwise one of them
//     may need its vote to keep entries that were acknowledged. The same restriction applies to every node if the list
//     is long enough for two clusters to form (see leavesMajority).
//  5. A founder also withdraws if its cluster cannot start, because too many of its voters withdrew or lost their
//     disks. The founder reports itself as new until a leader has been elected.
//  6. All other listed nodes join the cluster normally, as do nodes that start later or with an empty directory.

// A bootstrapper creates a new cluster together with the other nodes of the -cluster list.
type bootstrapper struct{ *Member }

// A listedNode describes one node of the -cluster list: its address, and its response to a hello request.
type listedNode struct {
	probe.Hello
	Address string
}

// A listSurvey is the result of probing all other nodes of the -cluster list.
type listSurvey struct {
	responded []listedNode
	fresh     []listedNode // fresh holds the responding nodes that do not belong to any cluster yet.
	problems  []string
	missing   []string // missing holds the name and the error of each node that did not respond.
}

// clusterExists reports whether any node of the -cluster list already belongs to a cluster.
func (v listSurvey) clusterExists() bool { return len(v.responded) > len(v.fresh) }

// surveyList sends a hello request to every other node of the -cluster list and classifies the responses.
func (b bootstrapper) surveyList(ctx context.Context) (v listSurvey) {
	for _, c := range b.Cluster {
		if c.Name == b.Name {
			continue
		}
		h, err := b.Others.Probe(ctx, peernet.Peer{Address: c.Address})
		switch {
		case err != nil:
			v.missing = append(v.missing, fmt.Sprintf("%s (%v)", c.Name, err))
		case h.Phase != datadir.PhaseNew && b.isListed(h.Name()):
			// This node already belongs to a cluster. Accept it if its name is anywhere in the -cluster list, because
			// members may have moved or swapped addresses.
			v.responded = append(v.responded, listedNode{h, c.Address})
		case h.Name() != c.Name:
			v.problems = append(v.problems, "the node at "+c.Address+" is called "+h.Name()+", not "+c.Name+
				" as in the -cluster list")
		case h.ClusterListHash != b.clusterListHash():
			v.problems = append(v.problems, "the node "+c.Name+" at "+c.Address+
				" was started with a different -cluster list; the list must be the same on all nodes")
		default:
			v.responded = append(v.responded, listedNode{h, c.Address})
			v.fresh = append(v.fresh, listedNode{h, c.Address})
		}
	}
	return v
}

// run bootstraps a cluster with the other nodes of the -cluster list, or joins their cluster if it already exists.
func (b bootstrapper) run() {
	began := time.Now()
	// founderSeen is when this node last got a response from the founder, the node that writes the cluster's first log
	// entry.
	founderSeen := began
	// absent is the last time at which probing the nodes of the -cluster list found no existing cluster.
	absent := began
	for again := true; again; again = wait.For(b.Context, b.Timing.BootstrapRetry) {
		// A Raft configuration exists once the bootstrapping node's first log entry has arrived.
		if len(b.Raft.Members()) > 0 {
			return
		}
		v, id := b.surveyList(b.Context), b.Dir.Identity()
		late := time.Since(began) > b.Timing.BootstrapTimeout
		if !v.clusterExists() && b.pendingClaim() == nil {
			absent = time.Now()
		} else if time.Since(absent) > b.Timing.BootstrapTimeout || !v.founderActive(id.Founder) {
			if b.joinExisting(v) {
				return
			}
			continue
		}
		switch {
		case id.Founder != "" && id.Founder != b.ID:
			unused := func() bool {
				if b.Raft.LastIndex() != 0 {
					return false
				}
				if v.allLogsEmpty(b.Cluster) {
					return true
				}
				return b.Raft.Term() == 0 && !leavesMajority(len(b.Cluster))
			}
			if v.founderActive(id.Founder) {
				founderSeen = time.Now()
			} else if time.Since(founderSeen) > b.Timing.BootstrapTimeout {
				if unused() && b.Withdraw(unused) {
					return
				}
				v.problems = append(v.problems, fmt.Sprintf("this node has voted for %s, which is gone: all nodes of "+
					"the -cluster list must be running", id.Founder.Name()))
			}
		case len(v.fresh)+1 == len(b.Cluster), late && len(v.fresh)+1 > len(b.Cluster)/2:
			if done, err := b.propose(&v); err != nil {
				b.Fail(err)
				return
			} else if done {
				return
			}
		}
		b.setJoinReason(v.reason(late))
	}
}

// joinExisting joins the cluster that other nodes of the -cluster list already belong to. It returns false if the
// caller must retry.
//
// One server ID must never be in two clusters, but this node may have promised to bootstrap a different cluster (see
// split.go). So joinExisting blocks further promises, and revokes an earlier promise unless the existing cluster
// already has this node as a member.
func (b bootstrapper) joinExisting(v listSurvey) (done bool) {
	var founder serverid.ID
	// Setting foundCluster stops this node from promising to bootstrap a cluster with another node. Promises are stored
	// under the identity file's lock. So set the flag under the same lock, and read any promise that was stored just
	// before.
	err := b.Dir.ChangeIfServer(b.ID, func(id *datadir.Identity) {
		b.foundCluster.Store(true)
		founder = id.Founder
	})
	if err != nil {
		b.Fail(err)
		return true
	}
	known := slices.ContainsFunc(v.responded, func(l listedNode) bool {
		return l.Phase != datadir.PhaseNew && l.KnowsRequester()
	})
	if founder != "" && founder != b.ID && !known {
		return b.Withdraw(func() bool { return b.Raft.LastIndex() == 0 })
	}
	b.Logger.Info("the cluster exists: joining it")
	b.join(b.listedAddresses())
	return true
}

// reason describes what a new node is waiting for before it can bootstrap a cluster. The parameter late is true if the
// node has already waited for a while.
//
// The first result is the same text without the list of unreachable nodes. The caller logs a warning whenever that
// shorter text changes. It is empty while the wait is still normal: not late, and with no misconfiguration found.
func (v listSurvey) reason(late bool) (kind, reason string) {
	reason = "waiting for the cluster's nodes to be up"
	switch {
	// Report a misconfiguration first, because it is more informative than a list of unreachable nodes.
	case len(v.problems) > 0:
		kind = strings.Join(v.problems, "; ")
		reason = kind
	case late:
		kind = "waiting for a majority of the cluster's nodes to be up"
		reason = kind
	}
	if len(v.missing) > 0 {
		reason += ": no response from " + strings.Join(v.missing, ", ")
	}
	return kind, reason
}

// founderActive reports whether the server founder, which this node expects to bootstrap the cluster, has done so or is
// still trying to. It is false if that server did not respond.
func (v listSurvey) founderActive(founder serverid.ID) bool {
	return slices.ContainsFunc(v.responded, func(l listedNode) bool {
		return l.ID == founder && (l.Phase != datadir.PhaseNew || l.Founder == founder)
	})
}

// allLogsEmpty reports whether all other nodes of list have responded and have empty Raft logs, which proves that no
// write has been acknowledged.
func (v listSurvey) allLogsEmpty(list []Listed) bool {
	return len(v.fresh)+1 == len(list) &&
		!slices.ContainsFunc(v.fresh, func(l listedNode) bool { return l.LastIndex > 0 })
}

// leavesMajority reports whether a -cluster list of the given length could produce two clusters. For example, three of
// five listed nodes can bootstrap a cluster, and two of those three can keep it running. That leaves three nodes, which
// are enough to bootstrap a second cluster.
func leavesMajority(list int) bool {
	voters := list/2 + 1
	return list-(voters/2+1) > list/2
}

// propose tries to bootstrap the cluster from this node, unless another new node has a name that sorts before this
// node's name. It asks the other nodes to promise that they will bootstrap only with this node. It returns true once it
// has written the cluster's first log entry.
func (b bootstrapper) propose(v *listSurvey) (done bool, err error) {
	for _, l := range v.fresh {
		if l.Name() < b.Name || l.Founder != "" && l.Founder != b.ID {
			// Another node will bootstrap the cluster or is already doing so. Abandon this node's own attempt.
			return false, b.swapPromise(b.ID, "")
		}
	}
	if err := b.swapPromise("", b.ID); err != nil || b.Dir.Identity().Founder != b.ID {
		return false, err
	}
	voters := []raftnode.Member{{ID: b.ID, Address: b.Address}}
	for _, l := range v.fresh {
		switch ok, err := b.requestPromise(b.Context, l, b.ID); {
		case ok:
			voters = append(voters, raftnode.Member{ID: l.ID, Address: l.Address})
		case errors.Is(err, errs.ErrOtherSeal):
			v.problems = append(v.problems, errs.Reason(err))
		}
	}
	if len(voters) <= len(b.Cluster)/2 {
		return false, nil
	}
	b.Logger.Info("bootstrapping the cluster", "voters", len(voters), "nodes", len(b.Cluster))
	if err := b.bootstrap(voters); err != nil {
		return false, err
	}
	b.Tasks.Go(b.watch)
	return true, nil
}

// swapPromise changes the founder that this node has promised to follow to next, provided that it is still previous. An
// empty ID means no promise. It is a compare-and-swap because handlePromiseRequest runs concurrently, and a promise to
// another node must stay (rules 1 and 3).
func (b bootstrapper) swapPromise(previous, next serverid.ID) error {
	if b.Dir.Identity().Founder != previous {
		return nil // Avoid rewriting node.json.
	}
	return b.Dir.ChangeIfServer(b.ID, func(id *datadir.Identity) {
		if id.Founder == previous {
			id.Founder = next
		}
	})
}

// requestPromise asks the new node l to promise that it will bootstrap only with founder, and reports whether l agreed.
func (b bootstrapper) requestPromise(ctx context.Context, l listedNode, founder serverid.ID) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Timing.Hello)
	defer cancel()
	var out response
	req := request{ID: founder, ClusterListHash: b.clusterListHash(), SealedBy: b.Keys.Rings()}
	err := b.Peers.Call(ctx, peernet.Peer{ID: l.ID, Address: l.Address}, peerrpc.OpBootstrap, req, &out)
	return err == nil && out.Member, err
}

// handlePromiseRequest handles a request from a node that wants to bootstrap a cluster with this node as a voter. This
// node agrees if it belongs to no cluster, and has not already agreed to bootstrap with another node.
func (b bootstrapper) handlePromiseRequest(req *request) (out response, err error) {
	if !req.ID.Valid() || req.ClusterListHash == "" || req.ClusterListHash != b.clusterListHash() {
		return out, errs.Refuse("this node was started with a different -cluster list")
	}
	if err := b.Keys.CheckCompatible(req.name(), req.SealedBy); err != nil {
		return out, err
	}
	if b.Halted() || len(b.Raft.Members()) > 0 {
		return out, batch.ErrRetry
	}
	granted := false
	err = b.Dir.ChangeIfServer(b.ID, func(id *datadir.Identity) {
		hasPromisedAnother := id.Founder != "" && id.Founder != req.ID
		granted = id.Phase == datadir.PhaseNew && !b.foundCluster.Load() && !hasPromisedAnother
		if granted {
			id.Founder = req.ID
		}
	})
	if err != nil {
		b.Fail(err)
		return out, err
	}
	return response{Member: granted}, nil
}

// hasOnlyBootstrapEntry reports whether this node's Raft log contains only the initial configuration of a multi-node
// cluster.
func (o *Options) hasOnlyBootstrapEntry() bool {
	return o.Raft.LastIndex() == 1 && len(o.Raft.Members()) > 1
}

// watch monitors a newly bootstrapped cluster until this node's Raft log gets its second entry. If the cluster turns
// out to be a dead end, watch gives this node a new server ID, so that it starts over. There are two such cases:
//
//   - The cluster can never elect a leader.
//   - The other nodes have bootstrapped a different cluster.
func (b bootstrapper) watch() {
	for range wait.Ticks(b.Context, b.Timing.BootstrapTimeout) {
		if !b.hasOnlyBootstrapEntry() {
			return
		}
		v, voters := b.surveyList(b.Context), b.Raft.Members()
		hopeless := v.clusterExists() && !v.hasStarted(voters) || v.quorumImpossible(voters)
		if hopeless && b.Withdraw(b.hasOnlyBootstrapEntry) {
			return
		}
	}
}

// hasStarted reports whether a newly bootstrapped cluster has started, that is, whether one of its initial voters
// reports being a member. From then on the cluster counts on every initial voter for its quorum, so none may back out.
func (v listSurvey) hasStarted(voters []raftnode.Member) bool {
	return slices.ContainsFunc(v.responded, func(l listedNode) bool {
		return l.Phase == datadir.PhaseMember &&
			slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID == l.ID })
	})
}

// quorumImpossible reports whether a newly bootstrapped cluster can never form a quorum, because too many of its
// initial voters have taken a new server ID.
func (v listSurvey) quorumImpossible(voters []raftnode.Member) bool {
	left := len(voters)
	for _, l := range v.responded {
		was := slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID.Name() == l.Name() })
		is := slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID == l.ID })
		if was && !is {
			left--
		}
	}
	return left <= len(voters)/2
}

// clusterListHash returns a short hash of the -cluster list, or "" if there is no list. Nodes compare it before they
// bootstrap: with different lists they could write different first log entries, which Raft would not detect.
func (o *Options) clusterListHash() string {
	if len(o.Cluster) == 0 {
		return ""
	}
	var b strings.Builder
	for _, l := range o.Cluster {
		fmt.Fprintf(&b, "%s=%s,", l.Name, l.Address)
	}
	sum := sha256.Sum256([]byte(b.String()))
	return hex.EncodeToString(sum[:8])
}

// bootstrap writes the initial Raft configuration of a new cluster to this node's empty log. If this node is the only
// voter, bootstrap also persists its membership, before any write is acknowledged.
func (m *Member) bootstrap(voters []raftnode.Member) error {
	err := m.Raft.Bootstrap(voters)
	if err != nil && m.Context.Err() != nil {
		return context.Cause(m.Context) // Raft's own error does not wrap the disk error.
	}
	// Treat every error as fatal, even "the Raft log is not empty". No other node knows this server ID yet, so no other
	// node can have bootstrapped this log.
	if err != nil {
		return fmt.Errorf("cannot start a new cluster: %w", err)
	}
	if len(voters) == 1 {
		m.recordMembership()
	}
	return nil
}
