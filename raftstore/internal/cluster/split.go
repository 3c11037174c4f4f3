package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Two clusters on one list
//
// New nodes bootstrap a cluster when they are a majority of their list. A listed node that they could not reach may
// have a cluster already, typically as a single node. So members keep asking the listed nodes that are not members.
//
//  1. Only an empty cluster dissolves. Of two empty clusters the smaller one does: see compareClusters.
//  2. Its followers leave by ordinary membership changes, and join the other cluster. So the nodes that remain have
//     every write that was acknowledged meanwhile.
//  3. Its last node stops serving, and only then checks that it is still empty. If a write has arrived, it keeps it.
//  4. A node is not ready while its cluster dissolves, or while both clusters have data.
//
// There is one exception to rule 4. A cluster with data stays ready if the other cluster consists of nodes whose names
// are its own members'. It reports those members as unreachable. So one node's mistake does not stop its service.

// A splitWatch finds other clusters among the listed nodes, and merges with them if it can.
type splitWatch struct {
	*Member
	problem atomic.Pointer[string] // why the node is not ready
	failure atomic.Pointer[string] // why the last attempt to merge failed
	merging atomic.Bool
}

// Split returns why this node is not ready because the listed nodes are in two clusters, or "" if it is.
func (m *Member) Split() string {
	if p := m.split.problem.Load(); p != nil {
		return *p
	}
	return ""
}

// summary describes this node's cluster. It returns nil while the node does not know the cluster's state.
func (o *Options) summary() *probe.Summary {
	all := o.Raft.Members()
	if len(all) == 0 || !o.Leads() && (!o.HasJoined() || !o.hasLeader() || o.Raft.LeaderID() == o.ID) {
		return nil
	}
	s := &probe.Summary{Empty: !o.State.Live(0), Size: len(all), First: all[0].ID}
	for _, m := range all {
		s.First = min(s.First, m.ID)
	}
	return s
}

// compareClusters orders clusters by their right to remain: those with data first, then the larger ones.
func compareClusters(a, b *probe.Summary) int {
	switch {
	case a.Empty == b.Empty:
		return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.First, b.First))
	case a.Empty:
		return 1
	}
	return -1
}

// Every implements [probe.Watcher].
func (w *splitWatch) Interval() time.Duration {
	if len(w.Cluster) < 2 || w.summary() == nil {
		return 0
	}
	for _, l := range w.Cluster {
		if _, in := w.Raft.Named(l.Name); !in {
			return w.Timing.Leaderless / 3
		}
	}
	return w.Timing.Leaderless
}

// Look implements [probe.Watcher].
func (w *splitWatch) Observe(all probe.Results) {
	others := w.foreignMembers(all)
	own := w.summary()
	if own == nil {
		return
	}
	slices.SortStableFunc(others, func(a, b listedNode) int { return compareClusters(a.Cluster, b.Cluster) })
	if len(others) > 0 && own.Empty && compareClusters(others[0].Cluster, own) < 0 {
		problem := w.describe(others) + "; this node's cluster is empty, and is merging into the other"
		if failure := w.failure.Load(); failure != nil {
			problem += ", which has failed so far: " + *failure + "; if that lasts, stop " + w.Names() +
				", empty their data directories and start them again"
		}
		w.report(problem)
		if w.merging.CompareAndSwap(false, true) {
			w.Tasks.Go(func() { w.merge(others) })
		}
		return
	}
	w.cancelMerge()
	others = slices.DeleteFunc(others, func(l listedNode) bool {
		_, member := w.Raft.Named(l.Name())
		return l.Cluster.Empty || member
	})
	if len(others) == 0 {
		w.report("")
		return
	}
	w.report(w.describe(others) + `; both have data, so choose the cluster to keep, save the other with "dc_admin ` +
		`backup" if you need it, then stop all nodes of the other, empty their data directories and start them again`)
}

// strangers returns the nodes that have this node's list, and are members of another cluster that has a leader.
func (w *splitWatch) foreignMembers(all probe.Results) []listedNode {
	heard := make([]listedNode, len(w.Cluster))
	var wg sync.WaitGroup
	for i, l := range w.Cluster {
		answered := func(m probe.Result) bool { return m.Err == nil && m.ID.Name() == l.Name }
		if l.Name == w.Name || slices.ContainsFunc(all, answered) {
			continue
		}
		wg.Go(func() {
			if h, err := w.Others.Probe(w.Context, peernet.Peer{Address: l.Address}); err == nil && h.Name() == l.Name {
				heard[i] = listedNode{h, l.Address}
			}
		})
	}
	wg.Wait()
	heard = slices.DeleteFunc(heard, func(l listedNode) bool {
		return l.Phase != datadir.PhaseMember || l.ClusterListHash != w.clusterListHash() || l.Leader.ID == "" ||
			w.Raft.Knows(l.ID) || w.Raft.Knows(l.Leader.ID) || l.Cluster == nil && l.Instance != ""
	})
	for i := range heard {
		if heard[i].Cluster == nil { // an earlier release, which may have data
			heard[i].Cluster = new(probe.Summary)
		}
	}
	return heard
}

func (w *splitWatch) describe(others []listedNode) string {
	var names []string
	for _, l := range others {
		names = append(names, l.Name())
	}
	return fmt.Sprintf("the nodes of the -cluster list are in two clusters: this one has %s, and not %s", w.Names(),
		strings.Join(names, ", "))
}

// report sets why this node is not ready, and logs a change.
func (w *splitWatch) report(problem string) {
	before := w.Split()
	w.problem.Store(&problem)
	if problem != "" && problem != before {
		w.PeerLog.WarnOf(problem, "the cluster is split", "problem", problem)
	}
}

// merge takes this node's next step in dissolving its cluster into that of others[0].
func (w *splitWatch) merge(others []listedNode) {
	defer w.merging.Store(false)
	ctx, cancel := context.WithTimeout(w.Context, w.Timing.Change)
	defer cancel()
	var through []string
	for _, l := range others {
		if l.Leader.ID == others[0].Leader.ID {
			through = append(through, l.Address)
		}
	}
	var err error
	switch {
	case len(w.Raft.Members()) == 1:
		err = w.JoinIfEmpty(through)
	case w.Leads():
		err = w.removeForeignMembers(ctx, others)
	default:
		if err = w.wouldAdmit(ctx, through); err == nil {
			err = w.LeaveAndJoin(through)
		}
	}
	if err != nil {
		failure := strings.ReplaceAll(err.Error(), "\n", "; ")
		failure = failure[:min(len(failure), maxReason)]
		w.failure.Store(&failure)
	}
}

// removeForeignMembers removes the members whose places nodes of another cluster have taken. They can't leave by themselves.
func (w *splitWatch) removeForeignMembers(ctx context.Context, others []listedNode) error {
	for _, l := range others {
		if m, in := w.Raft.Named(l.Name()); in && m.Address == l.Address && !w.admission.isReachable(ctx, m) {
			if _, err := w.admission.do(ctx, peerrpc.OpDrop, &request{ID: m.ID}); err != nil {
				return err
			}
		}
	}
	return nil
}

// cancelMerge withdraws the intent that LeaveAndJoin has recorded, once the leader confirms this node as a member.
func (w *splitWatch) cancelMerge() {
	w.failure.Store(nil)
	if id := w.Dir.Identity(); id.Phase != datadir.PhaseMember || len(id.Join) == 0 || w.merging.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(w.Context, w.Timing.Change)
	defer cancel()
	if out, err := w.callLeader(ctx, peerrpc.OpMember, request{ID: w.ID}); err != nil || !out.Member {
		return
	}
	if err := w.Dir.ChangeOf(w.ID, func(id *datadir.Identity) { id.Join = nil }); err != nil {
		w.Fail(err)
	}
}
