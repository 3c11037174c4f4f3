package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// Copies of a data directory
//
// A copy has the server ID of its original, so Raft can't tell the two apart. The member is the process that answers
// at the member's address in the configuration. Every other process with that ID is a copy or a member that has moved.
//
//  1. A node that may not be at its configured address sends and accepts no Raft request until it has asked who is
//     there. It stops if another process answers with its ID. This protects members of earlier releases too.
//  2. A node accepts a member at another address, for Raft requests or for a move, only if no other process with that
//     ID answers at the configured address.
//  3. It also requires that the log at the new address has every committed entry that the member is known to have had.
//     This stops an outdated copy while its original is down.
//  4. A node that has a leader accepts no Raft request from a new address until that leader has recorded the move. A
//     node that has just started waits for its cluster first. So copies that elected a leader can't take it over.
//  5. A node stops when the leader finds that it is a copy. It records nothing, so it can be started again.
//
// An up-to-date copy that starts while its original is down is a move. The original is then the one that stops.

// ErrCopy is the reason for which a node stops whose data directory is a copy of a member's.
var ErrCopy = errors.New("this data directory is a copy of a cluster member's directory")

// startGrace is for how many times Timing.Doubt a node that has just started waits for its cluster: see rule 4.
const startGrace = 2

// A copyGuard applies the rules above.
type copyGuard struct {
	*Options
	instance  string // random; tells this process from others with the same server ID
	started   time.Time
	origin    string      // this node's address in the configuration when it started
	hadLeader atomic.Bool // this node has had a leader

	mu       sync.Mutex
	stored   map[serverid.ID]uint64 // a committed index that each member has had in its log
	accepted map[serverid.ID]acceptance
}

// An acceptance records that a member was accepted at an address that is not in the configuration.
type acceptance struct {
	address string
	when    time.Time
}

func newCopyGuard(o *Options) *copyGuard {
	g := &copyGuard{Options: o, instance: rand.Text(), started: time.Now(), origin: o.Address,
		stored: make(map[serverid.ID]uint64), accepted: make(map[serverid.ID]acceptance)}
	if self, in := o.Raft.Member(o.ID); in {
		g.origin = self.Address
	}
	return g
}

// moved reports whether this node was started at another address than the configuration had.
func (g *copyGuard) moved() bool { return g.origin != g.Address }

// release lets Raft talk to other nodes after the check of rule 1. It reports false if this node is a copy.
func (g *copyGuard) release() bool {
	if g.stopIfCopy() {
		return false
	}
	if g.Layer != nil {
		g.Layer.Release(g.accepts)
	}
	return true
}

// refuseCopy returns the refusal by which a leader tells a node that it is a copy.
func refuseCopy(format string, args ...any) error {
	return errs.Refuse("%v: %s", ErrCopy, fmt.Sprintf(format, args...))
}

// copyReason returns the reason that was given to refuseCopy. Only the text of a refusal passes between nodes.
func copyReason(err error) (reason string, ok bool) {
	if !errors.Is(err, errs.ErrRefused) {
		return "", false
	}
	_, reason, ok = strings.Cut(err.Error(), ErrCopy.Error()+": ")
	reason, _, _ = strings.Cut(reason, "\n")
	return reason[:min(len(reason), maxReason)], ok
}

// stillRunningReason is the reason for which a node is a copy of the member m.
func stillRunningReason(m raftnode.Member) string {
	return fmt.Sprintf("%s is running at %s with the same server ID, %s", m.ID.Name(), m.Address, m.ID)
}

// probeConfigured greets a member at its address in the configuration.
func (o *Options) probeConfigured(ctx context.Context, m raftnode.Member) (probe.Hello, error) {
	if m.Address == placeholderAddress(m.ID) || peernet.CheckAddress(m.Address) != nil {
		return probe.Hello{}, errors.New("the member has no address")
	}
	return o.Others.Probe(ctx, peernet.Peer{ID: m.ID, Address: m.Address})
}

// mayBeCopy reports whether another process may be listening at this node's configured address. The copy of a cluster's
// only member has nobody to harm.
func (g *copyGuard) mayBeCopy() bool {
	self, in := g.Raft.Member(g.ID)
	return in && g.Layer != nil && len(g.Raft.Members()) > 1 && self.Address != g.Listen
}

// stopIfCopy stops this node if another process has its ID at its configured address, and reports whether it did.
func (g *copyGuard) stopIfCopy() bool {
	if !g.mayBeCopy() {
		return false
	}
	self, _ := g.Raft.Member(g.ID)
	h, err := g.probeConfigured(g.Context, self)
	if now, _ := g.Raft.Member(g.ID); err != nil || h.Instance == g.instance || now.Address != self.Address {
		return false
	}
	g.OnCopy(stillRunningReason(self))
	return true
}

// stopIfRefused stops this node if err is a leader's verdict that it is a copy. The other members must agree on a
// leader, so that one faulty member can't stop a node.
func (g *copyGuard) stopIfRefused(err error) bool {
	reason, ok := copyReason(err)
	if !ok || !agreeOnLeader(g.Others.All(g.Context, g.Replica)) {
		return false
	}
	g.OnCopy(reason)
	return true
}

// checkRequester refuses a process that asks in the name of the member m while another process answers as m.
func (g *copyGuard) checkRequester(ctx context.Context, m raftnode.Member, instance string) error {
	if instance == "" { // an earlier release
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timing.Hello/2) // the asker waits for its answer
	defer cancel()
	if h, err := g.probeConfigured(ctx, m); err == nil && h.Instance != instance {
		return refuseCopy("%s", stillRunningReason(m))
	}
	return nil
}

// checkMove applies rules 2 and 3 to a process that claims to be the member m at another address. It returns that
// process's hello, or nil if the process also answers at the configured address.
func (g *copyGuard) checkMove(ctx context.Context, m raftnode.Member, address string) (*probe.Hello, error) {
	if m.ID == g.ID {
		if address != g.Address {
			return nil, refuseCopy("%s", stillRunningReason(m))
		}
		return nil, nil
	}
	g.noteProgress()
	g.mu.Lock()
	stored := g.stored[m.ID]
	g.mu.Unlock()
	old, oldErr := g.probeConfigured(ctx, m)
	if oldErr == nil && old.Address == address {
		return nil, nil
	}
	if oldErr == nil && old.KnowsRequester() {
		return nil, refuseCopy("%s", stillRunningReason(m))
	}
	h, err := g.Others.Probe(ctx, peernet.Peer{ID: m.ID, Address: address})
	switch {
	case err != nil:
		return nil, errs.Refuse("node %s can't reach %s at %s: %v", g.Name, m.ID.Name(), address, err)
	case oldErr == nil && old.Instance != h.Instance:
		return nil, refuseCopy("%s", stillRunningReason(m))
	case h.KnowsRequester() && h.LastIndex < stored:
		return nil, refuseCopy("its Raft log ends at entry %d, but %s has already stored entry %d", h.LastIndex,
			m.ID.Name(), stored)
	}
	return &h, nil
}

// checkLeadersMove is checkMove on the leader. It also refuses a log with entries from a later term than the leader's:
// copies have elected the leader that wrote them.
func (g *copyGuard) checkLeadersMove(ctx context.Context, m raftnode.Member, address string) error {
	h, err := g.checkMove(ctx, m, address)
	if err != nil || h == nil || h.LastTerm <= g.Raft.Term() {
		return err
	}
	if g.ConfirmLeadership(ctx) != nil || h.LastTerm <= g.Raft.Term() {
		return batch.ErrRetry
	}
	return refuseCopy("its Raft log has entries of term %d, which the cluster has not reached", h.LastTerm)
}

// accepts reports whether this node may exchange Raft requests with a server at the address that the server announces.
// It may wait for other nodes.
func (g *copyGuard) accepts(p peernet.Peer) bool {
	m, in := g.Raft.Member(p.ID)
	if !in || m.Address == p.Address { // package raftnode decides about servers that are no members
		return true
	}
	g.mu.Lock()
	last := g.accepted[p.ID]
	g.mu.Unlock()
	if last.address == p.Address && time.Since(last.when) < g.Timing.Leaderless && !g.waitsForMove(p) {
		return true
	}
	h, err := g.checkMove(g.Context, m, p.Address)
	if reason, ok := copyReason(err); ok {
		g.PeerLog.WarnOf(p.String(), "refused a node that runs on a copy of a member's data directory", "node",
			p.ID.Name(), "address", p.Address, "reason", reason)
	}
	if err != nil {
		return false
	}
	g.mu.Lock()
	g.accepted[p.ID] = acceptance{p.Address, time.Now()}
	g.mu.Unlock()
	return h == nil || !g.waitsForMove(p)
}

// waitsForMove applies rule 4. A node does not wait for its cluster if it has moved too, or its settings name p.
func (g *copyGuard) waitsForMove(p peernet.Peer) bool {
	if leader := g.Raft.LeaderID(); leader != "" {
		return leader != p.ID
	}
	for _, l := range g.Cluster {
		if l == (Listed{p.ID.Name(), p.Address}) {
			return false
		}
	}
	return !g.hadLeader.Load() && !g.moved() && time.Since(g.started) < startGrace*g.Timing.Leaderless
}

// seen makes this node look for a member at the address that the member announces, if accepts allows it.
func (g *copyGuard) seen(p peernet.Peer) {
	if g.accepts(p) {
		g.Layer.Seen(p)
	}
}

// noteProgress records which committed entries the leader has, or on the leader, which the followers have.
func (g *copyGuard) noteProgress() {
	applied, _ := g.State.Applied() // first: every later leader has these entries
	leader := g.Raft.LeaderID()
	if leader == "" {
		return
	}
	g.hadLeader.Store(true)
	g.noteStored(leader, applied)
	if g.Leads() {
		for id, acked := range g.Raft.Acknowledged() {
			g.noteStored(id, min(acked.Index, applied))
		}
	}
}

func (g *copyGuard) noteStored(id serverid.ID, index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stored[id] = max(g.stored[id], index)
}

// A copyWatch repeats the checks while the node runs, because an original may be unreachable at first.
type copyWatch struct{ *Member }

// Every implements [probe.Watcher].
func (w copyWatch) Interval() time.Duration { return w.Timing.Leaderless }

// Look implements [probe.Watcher].
func (w copyWatch) Observe(all probe.Results) {
	g := w.copies
	if g.stopIfCopy() {
		return
	}
	g.forgetFormerMembers()
	own, _ := w.leader()
	for _, m := range all {
		if m.Hello == nil {
			continue
		}
		g.noteStored(m.ID, m.Hello.Applied)
		// Copies that were a majority have recorded their own moves. A member that was not copied has another leader.
		if !g.moved() || own.ID == "" || m.Hello.Leader.ID == "" || m.Hello.Leader == own {
			continue
		}
		_, err := w.callLeaderOf(w.Context, m.Hello, peerrpc.OpMember, &request{ID: w.ID, Instance: g.instance})
		if reason, ok := copyReason(err); ok && g.answersAtOrigin() {
			w.OnCopy(reason)
			return
		}
	}
}

// answersAtOrigin reports whether another process has this node's ID at the address from which this node moved.
func (g *copyGuard) answersAtOrigin() bool {
	h, err := g.probeConfigured(g.Context, raftnode.Member{ID: g.ID, Address: g.origin})
	return err == nil && h.Instance != g.instance
}

// forgetFormerMembers bounds what the guard remembers.
func (g *copyGuard) forgetFormerMembers() {
	current := make(map[serverid.ID]bool)
	for _, m := range g.Raft.Members() {
		current[m.ID] = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.stored, func(id serverid.ID, _ uint64) bool { return !current[id] })
	maps.DeleteFunc(g.accepted, func(id serverid.ID, _ acceptance) bool { return !current[id] })
}
