package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A loop is the membership loop: what every node does by itself about its place in its cluster.
type loop struct {
	*Member
	autopilot    autopilot
	removedSince time.Time // when a leader began to say that this node was removed
}

// run sees to what follows from this node's place in its cluster: the leader removes whom it has to, and hands over
// when another should lead; every node notes that it has become a member, tells the leader a new address, and finds out
// when it has been removed.
func (l *loop) run() {
	defer l.recordLevel() // what has risen since the last tick
	if !l.copies.release() {
		return
	}
	lastLeader := time.Now()
	for range wait.Ticks(l.Context, l.Timing.Tick) {
		l.recordLevel()
		l.copies.noteProgress()
		applied, _ := l.State.Applied() // first: the log's configuration may change meanwhile
		self, in := l.Raft.Member(l.ID)
		// An admission counts when it is committed; a founding, by the first entry, when its cluster has a leader.
		if in && !l.hasOnlyBootstrapEntry() && l.Log.Configured() <= max(applied, 1) {
			l.recordMembership()
		}
		if in && self.Address != l.Address {
			l.announceAddress()
		}
		if l.Leads() {
			l.autopilot.tick()
		} else {
			l.admission.rolledBack.Clear()
		}
		if l.hasLeader() {
			lastLeader = time.Now()
			if in {
				l.removedSince = time.Time{}
			}
		}
		if taken := l.Dir.Identity().Phase == datadir.PhaseMember || len(l.Raft.Members()) > 0; taken &&
			(!in || time.Since(lastLeader) > l.Timing.Leaderless) {
			l.checkRemoved()
			lastLeader = time.Now()
		}
	}
}

// announceAddress tells the leader this node's new address. A node that has moved may not have heard of a leader, which
// calls it at the old one: then the other members know the leader. If no member knows one, there is none.
func (l *loop) announceAddress() {
	ctx, cancel := context.WithTimeout(l.Context, l.Timing.Change)
	defer cancel()
	req := request{ID: l.ID, Address: l.Address}
	var err error
	if _, ok := l.Raft.Leader(); ok || l.Leads() {
		_, err = l.callLeader(ctx, peerrpc.OpMove, req)
	} else {
		l.findMembers(ctx)
		_, err = l.callLeaderVia(ctx, l.otherMembers(), peerrpc.OpMove, req)
	}
	if !errors.Is(err, errs.ErrRefused) || l.copies.stopIfRefused(err) {
		return
	}
	l.PeerLog.WarnOf(err.Error(), "the cluster does not take this node's address", "address", l.Address, "error", err)
	if l.Leads() { // the others would look for their leader there
		if err := l.Transfer(ctx, ""); err != nil {
			l.Logger.Warn("a leader that others can't find did not hand over", "error", err)
		}
	}
}

// findMembers looks for the other members, and tells those that it finds where this node is, so that they can elect a
// leader. They may be anywhere that any of them was, or where the settings have them.
func (l *loop) findMembers(ctx context.Context) {
	if l.Layer == nil {
		return
	}
	var wg sync.WaitGroup
	for _, address := range l.addresses() { // at once: old addresses may swallow what is sent to them
		wg.Go(func() {
			h, err := l.Others.Probe(ctx, peernet.Peer{Address: address})
			if _, in := l.Raft.Member(h.ID); err != nil || !in || h.ID == l.ID {
				return
			}
			there := peernet.Peer{ID: h.ID, Address: address}
			l.copies.seen(there)
			ctx, cancel := context.WithTimeout(ctx, l.Timing.Hello)
			defer cancel()
			// Who does not lead only takes note.
			_ = l.Peers.Call(ctx, there, peerrpc.OpMove, request{ID: l.ID, Address: l.Address}, nil)
		})
	}
	wg.Wait()
}

// addresses are those at which members may be, but for this node's own.
func (l *loop) addresses() (list []string) {
	for _, other := range l.Raft.Members() {
		if other.Address != placeholderAddress(other.ID) {
			list = append(list, other.Address)
		}
	}
	list = append(append(list, l.Join...), l.listedAddresses()...)
	list = slices.DeleteFunc(list, func(a string) bool { return a == l.Address || peernet.CheckAddress(a) != nil })
	slices.Sort(list)
	return slices.Compact(list)
}
