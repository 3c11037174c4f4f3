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

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// How a cluster is founded
//
// Nodes with the same -cluster list found a cluster once. One of them, the founder, writes the first log entry: a
// configuration whose voters are the founder and the nodes that have promised themselves to it. The others get that
// entry as any other.
//
//   - A node promises itself to one founder at a time, and notes that in node.json before it says so. It promises
//     nothing once it is a member of a cluster.
//   - The founder needs the promises of a majority of the list, itself included. Two founders can't both have one.
//   - A node that has not heard of its founder for a while may withdraw: it becomes another server, by a new
//     incarnation, if its log is still empty. The server that had promised never answers again, as if its disk had been
//     lost before anything was on it. One that has voted withdraws only when all others on the list answer and have no
//     log either: otherwise one of them may need its vote, to go on with what it has acknowledged. So does any node of
//     a list of which those that went on without it might leave a majority: see leavesMajority.
//   - A founder whose cluster can't begin, since too many of its voters withdrew or lost their disks, does the
//     same. Until a leader has been elected it says that it is new.
//   - All others that are on the list join, as do those that come later, or with an empty directory.

// founding is how this node founds its cluster with others.
type bootstrapper struct{ *Member }

// A listed is what a node of the -cluster list says of itself.
type listedNode struct {
	probe.Hello
	Address string
}

// listSurvey are what a node has heard of the others on the list.
type listSurvey struct {
	responded []listedNode
	fresh     []listedNode // of those, the ones that belong to no cluster
	problems  []string
	missing   []string // the nodes that do not answer, each with its error
}

// exists tells whether a cluster was founded.
func (v listSurvey) clusterExists() bool { return len(v.responded) > len(v.fresh) }

// surveyList asks all others on the list who they are.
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
			// members may have moved, to each other's addresses too
			v.responded = append(v.responded, listedNode{h, c.Address})
		case h.Name() != c.Name:
			v.problems = append(v.problems, "the node at "+c.Address+" is called "+h.Name()+", not "+c.Name+
				" as in the list of the cluster's nodes")
		case h.ClusterListHash != b.clusterListHash():
			v.problems = append(v.problems, "the node "+c.Name+" at "+c.Address+
				" was started with another list of the cluster's nodes, which must be the same on all")
		default:
			v.responded = append(v.responded, listedNode{h, c.Address})
			v.fresh = append(v.fresh, listedNode{h, c.Address})
		}
	}
	return v
}

// found has a new node found its cluster with others, or join it if it was founded before.
func (b bootstrapper) run() {
	began := time.Now()
	heard := began  // of the founder that this node has promised itself to
	absent := began // when no cluster was last found to exist
	for again := true; again; again = wait.For(b.Context, b.Timing.BootstrapRetry) {
		if len(b.Raft.Members()) > 0 { // the founder's entry has come
			return
		}
		v, id := b.surveyList(b.Context), b.Dir.Identity()
		late := time.Since(began) > b.Timing.BootstrapTimeout
		if !v.clusterExists() {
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
				return b.Raft.LastIndex() == 0 && (v.allLogsEmpty(b.Cluster) ||
					b.Raft.Term() == 0 && !leavesMajority(len(b.Cluster)))
			}
			if v.founderActive(id.Founder) {
				heard = time.Now()
			} else if time.Since(heard) > b.Timing.BootstrapTimeout {
				if unused() && b.Withdraw(unused) {
					return
				}
				v.problems = append(v.problems, fmt.Sprintf("this node has voted for %s, which is gone: all nodes of "+
					"the list have to be up", id.Founder.Name()))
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

// joinExisting joins a cluster that listed nodes belong to. It reports false if it has to be called again.
//
// That cluster may not be the one of this node's founder: see split.go. One server ID must never be in two clusters. So
// the node makes no promise from now on, and withdraws one that it has made unless the cluster has it as a member.
func (b bootstrapper) joinExisting(v listSurvey) (done bool) {
	var founder serverid.ID
	err := b.Dir.ChangeOf(b.ID, func(id *datadir.Identity) { // which waits for a promise that is being recorded
		b.foundCluster.Store(true)
		founder = id.Founder
	})
	if err != nil {
		b.Fail(err)
		return true
	}
	known := slices.ContainsFunc(v.responded, func(l listedNode) bool { return l.Phase != datadir.PhaseNew && l.KnowsRequester() })
	if founder != "" && founder != b.ID && !known {
		return b.Withdraw(func() bool { return b.Raft.LastIndex() == 0 })
	}
	b.Logger.Info("the cluster exists: joining it")
	b.join(b.listedAddresses())
	return true
}

// reason says what a new node waits for. That has no kind, and so is not logged, before it is late.
func (v listSurvey) reason(late bool) (kind, reason string) {
	reason = "waiting for the cluster's nodes to be up"
	switch {
	case len(v.problems) > 0: // which say more than that others are missing
		kind = strings.Join(v.problems, "; ")
		reason = kind
	case late:
		kind = "waiting for a majority of the cluster's nodes to be up"
		reason = kind
	}
	if len(v.missing) > 0 {
		reason += ": no answer from " + strings.Join(v.missing, ", ")
	}
	return kind, reason
}

// founds tells whether a founder is up, is that server still, and has founded the cluster or is about to.
func (v listSurvey) founderActive(founder serverid.ID) bool {
	return slices.ContainsFunc(v.responded, func(l listedNode) bool {
		return l.ID == founder && (l.Phase != datadir.PhaseNew || l.Founder == founder)
	})
}

// blank tells whether all others on the list have answered, and have no log entry: so nobody has acknowledged anything.
func (v listSurvey) allLogsEmpty(list []Listed) bool {
	return len(v.fresh)+1 == len(list) &&
		!slices.ContainsFunc(v.fresh, func(l listedNode) bool { return l.LastIndex > 0 })
}

// leavesMajority tells whether a cluster may begin on so few nodes of a list that the others could found another: three
// of five may be its first voters, and two of these three are enough to lead it.
func leavesMajority(list int) bool {
	voters := list/2 + 1
	return list-(voters/2+1) > list/2
}

// propose makes this node the founder if no other new node comes before it by name. It is done when the cluster's first
// entry is written.
func (b bootstrapper) propose(v *listSurvey) (done bool, err error) {
	for _, l := range v.fresh {
		if l.Name() < b.Name || l.Founder != "" && l.Founder != b.ID {
			// That node is the founder, or another one is already. Nothing has come of this node's own proposal.
			return false, b.promiseTo("")
		}
	}
	if err := b.promiseTo(b.ID); err != nil {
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
	b.Logger.Info("founding the cluster", "voters", len(voters), "nodes", len(b.Cluster))
	if err := b.bootstrap(voters); err != nil {
		return false, err
	}
	b.Raft.StartElection(b.Context)
	b.Tasks.Go(b.watch)
	return true, nil
}

// promiseTo notes to which founder this node has promised itself.
func (b bootstrapper) promiseTo(founder serverid.ID) error {
	if b.Dir.Identity().Founder == founder {
		return nil
	}
	return b.Dir.ChangeOf(b.ID, func(id *datadir.Identity) { id.Founder = founder })
}

// promised asks a new node to promise itself to a founder.
func (b bootstrapper) requestPromise(ctx context.Context, l listedNode, founder serverid.ID) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Timing.Hello)
	defer cancel()
	var out response
	req := request{ID: founder, ClusterListHash: b.clusterListHash(), SealedBy: b.Keys.Rings()}
	err := b.Peers.Call(ctx, peernet.Peer{ID: l.ID, Address: l.Address}, peerrpc.OpBootstrap, req, &out)
	return err == nil && out.Member, err
}

// promise answers a founder that asks this node to promise itself to it.
func (b bootstrapper) handlePromiseRequest(req *request) (out response, err error) {
	if !req.ID.Valid() || req.ClusterListHash == "" || req.ClusterListHash != b.clusterListHash() {
		return out, errs.Refuse("this node was started with another list of the cluster's nodes")
	}
	if err := b.Keys.CheckCompatible(req.name(), req.SealedBy); err != nil {
		return out, err
	}
	if b.Halted() || len(b.Raft.Members()) > 0 {
		return out, batch.ErrRetry
	}
	granted := false
	err = b.Dir.ChangeOf(b.ID, func(id *datadir.Identity) {
		granted = id.Phase == datadir.PhaseNew && !b.foundCluster.Load() && (id.Founder == "" || id.Founder == req.ID)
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

// hasOnlyBootstrapEntry tells whether this node's log has nothing but the entry that founds a cluster of several.
func (o *Options) hasOnlyBootstrapEntry() bool {
	return o.Raft.LastIndex() == 1 && len(o.Raft.Members()) > 1
}

// watch has a founder whose cluster can't begin found another, or join the one that the others have founded
// without it.
func (b bootstrapper) watch() {
	for range wait.Ticks(b.Context, b.Timing.BootstrapTimeout) {
		if !b.hasOnlyBootstrapEntry() {
			return
		}
		v, voters := b.surveyList(b.Context), b.Raft.Members()
		if (v.clusterExists() && !v.hasStarted(voters) || v.quorumImpossible(voters)) && b.Withdraw(b.hasOnlyBootstrapEntry) {
			return
		}
	}
}

// begun tells whether the cluster of these voters has: one of them is a member. Then each of them counts there, and
// waits for the log.
func (v listSurvey) hasStarted(voters []raftnode.Member) bool {
	return slices.ContainsFunc(v.responded, func(l listedNode) bool {
		return l.Phase == datadir.PhaseMember &&
			slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID == l.ID })
	})
}

// hopeless tells whether too few of a cluster's founding voters are still the servers that they were.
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

// founding tells one list of nodes from another: nodes that begin with different ones would each have a first log entry
// of their own, and Raft could not tell. Empty without a list.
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

// bootstrap makes an empty node the member of a new cluster. One that is its only voter notes that before anything is
// acknowledged.
func (m *Member) bootstrap(voters []raftnode.Member) error {
	err := m.Raft.Bootstrap(voters)
	if errors.Is(err, raftnode.ErrStopped) && m.Context.Err() != nil {
		return context.Cause(m.Context)
	}
	if err != nil { // that the log is not empty, too: nobody else knows this server's ID
		return fmt.Errorf("start a new cluster: %w", err)
	}
	if len(voters) == 1 {
		m.recordMembership()
	}
	return nil
}
