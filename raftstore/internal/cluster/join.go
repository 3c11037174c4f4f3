package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// join has a cluster take this empty node in, trying its members until one does.
func (m *Member) join(addresses []string) {
	for again := true; again; {
		if _, in := m.Raft.Member(m.ID); in {
			return
		}
		next := m.Timing.Join
		if err := m.joinOnce(addresses); err != nil {
			m.setJoinReason(err.Error(), err.Error())
		} else {
			next = m.Timing.JoinTimeout
		}
		again = wait.For(m.Context, next)
	}
}

// joinOnce asks for an admission, and notes it.
func (m *Member) joinOnce(addresses []string) error {
	if err := m.requestJoin(m.Context, addresses, request{ID: m.ID}); err != nil {
		return err
	}
	err := m.Dir.ChangeOf(m.ID, func(id *datadir.Identity) {
		if id.Phase == datadir.PhaseNew {
			id.Phase = datadir.PhaseAdmitted
		}
		if id.Phase == datadir.PhaseAdmitted {
			id.Join = addresses
		}
	})
	if err != nil {
		m.Fail(err)
	}
	return err
}

// ask asks a cluster to take a server of this node in.
func (m *Member) requestJoin(ctx context.Context, addresses []string, req request) error {
	var through []peernet.Peer
	for _, a := range addresses {
		if a != m.Address {
			through = append(through, peernet.Peer{Address: a})
		}
	}
	if len(through) == 0 {
		return errors.New("no address to join through but this node's own")
	}
	req.Address, req.SealedBy, req.ReadsLevel = m.Address, m.Keys.Rings(), level.Newest
	_, err := m.callLeaderVia(ctx, through, peerrpc.OpJoin, req)
	return err
}

// MayJoin makes sure, as far as can be known before anything is given up, that another cluster will take this node.
func (m *Member) MayJoin(ctx context.Context, addresses []string) error {
	if len(addresses) == 0 {
		return errs.Refuse("the peer address of a member is needed")
	}
	for _, a := range addresses {
		if err := peernet.CheckAddress(a); err != nil {
			return errs.Refuse("%v", err)
		}
	}
	if err := m.CheckStandalone(); err != nil {
		return err
	}
	if a := m.admission.lastDryJoin.Load(); a != nil && time.Since(a.when) < m.Timing.Agreement {
		return errs.Refuse("this node has just agreed to take %s in", a.name)
	}
	return m.wouldAdmit(ctx, addresses)
}

// wouldAdmit asks the cluster at the addresses whether it would admit a new server with this node's name.
func (m *Member) wouldAdmit(ctx context.Context, addresses []string) error {
	// A cluster that is electing a leader, or has just taken another node in, will answer in a moment.
	ctx, cancel := context.WithTimeout(ctx, m.Timing.DryRun)
	defer cancel()
	var previous error
	for {
		// The node will have another ID when it joins.
		next := serverid.New(m.Name, serverid.NewIncarnation())
		err := m.requestJoin(ctx, addresses, request{ID: next, Dry: true})
		if err == nil || errors.Is(err, errs.ErrRefused) {
			return err
		}
		if ctx.Err() != nil && previous != nil {
			return previous // it says what is wrong, while the last attempt was only cut short
		}
		if !wait.Poll(ctx, nil) {
			return err
		}
		previous = err
	}
}

// CheckStandalone refuses for a node that is not alone in its cluster.
func (o *Options) CheckStandalone() error {
	switch servers := o.Raft.Members(); {
	case len(servers) > 1:
		return errs.Refuse("this node is a member of a cluster already, with %s; it would have to leave first",
			o.Names())
	case len(servers) == 0:
		return errs.Refuse("this node is joining a cluster already")
	}
	return nil
}

// belongs refuses what only a member can ask for.
func (o *Options) checkIsMember() error {
	if len(o.Raft.Members()) == 0 {
		return errs.Refuse("this node is not a member of a cluster yet")
	}
	return nil
}

// Leave has the leader take this node out of the cluster.
func (m *Member) Leave(ctx context.Context) error {
	_, err := m.callLeader(ctx, peerrpc.OpDrop, request{ID: m.ID})
	return err
}

// MayLeave refuses for a node that is not one of several members.
func (o *Options) MayLeave() error {
	switch len(o.Raft.Members()) {
	case 0:
		return errs.Refuse("this node is not a member of a cluster yet; stop it instead")
	case 1:
		return errs.Refuse("this node is its cluster's only member; stop it instead")
	}
	return nil
}

// Remove has the leader take another node out of the cluster.
func (m *Member) Remove(ctx context.Context, name string) error {
	if name == m.Name {
		return errs.Refuse("%s is this node itself; say leave here instead", name)
	}
	if err := m.checkIsMember(); err != nil {
		return err
	}
	req := request{Name: name}
	if other, ok := m.Raft.Named(name); ok { // asked again, the leader knows that this one is gone
		req = request{ID: other.ID}
	}
	_, err := m.callLeader(ctx, peerrpc.OpDrop, req)
	return err
}

// Transfer hands leadership to the named voter, or to any when name is empty.
func (m *Member) Transfer(ctx context.Context, name string) error {
	if err := m.checkIsMember(); err != nil {
		return err
	}
	_, err := m.callLeader(ctx, peerrpc.OpTransfer, request{Name: name})
	return err
}

// Stepdown hands leadership over if this node leads others. It returns when another node leads, or with ctx's error.
func (m *Member) Stepdown(ctx context.Context) error {
	if m.Raft.Role() != raftnode.Leader || m.Raft.SoleVoter() {
		return nil
	}
	// When the others are stopping too, nobody takes over.
	ctx, cancel := context.WithTimeout(ctx, 3*m.Heartbeat)
	defer cancel()
	handOver, err := m.admission.transfer(ctx, "")
	if err == nil {
		err = handOver()
	}
	if err != nil {
		return err
	}
	for {
		news := m.Raft.LeaderChanged()
		if _, ok := m.Raft.Leader(); ok {
			return nil
		}
		if !wait.Poll(ctx, news) {
			return errs.ErrNoLeader
		}
	}
}
