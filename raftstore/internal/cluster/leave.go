package cluster

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
)

// Leave asks the leader to remove this node from the cluster.
func (m *Member) Leave(ctx context.Context) error {
	_, err := m.callLeader(ctx, peerrpc.OpDrop, request{ID: m.ID})
	return err
}

// MayLeave returns an error unless this node belongs to a cluster with at least two members.
func (o *Options) MayLeave() error {
	switch len(o.Raft.Members()) {
	case 0:
		return errs.Refuse("cannot leave: this node is not a member of a cluster yet; stop it instead")
	case 1:
		return errs.Refuse("cannot leave: this node is its cluster's only member; stop it instead")
	}
	return nil
}

// Remove asks the leader to remove the named node, which must not be this node, from the cluster.
func (m *Member) Remove(ctx context.Context, name string) error {
	if name == m.Name {
		return errs.Refuse("%s is this node, which cannot remove itself: run \"dc_admin leave\" instead", name)
	}
	if err := m.checkIsMember(); err != nil {
		return err
	}
	req := request{Name: name}
	// Send the server ID, so that a retry succeeds if the member was already removed.
	if other, ok := m.Raft.Named(name); ok {
		req = request{ID: other.ID}
	}
	_, err := m.callLeader(ctx, peerrpc.OpDrop, req)
	return err
}
