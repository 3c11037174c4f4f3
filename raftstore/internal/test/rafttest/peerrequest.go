package rafttest

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/wire"
)

// handleMemberRequest makes this node handle a membership request, and returns the decoded response. by is the server
// ID of the apparent sender.
func handleMemberRequest(ctx context.Context, s *raftstore.Store, by serverid.ID, op wire.Op, req map[string]string) (
	answer struct{ Member bool }, err error) {
	payload, err := json.Marshal(req)
	if err != nil {
		return answer, err
	}
	said, err := testhook.Of(s).Member.HandleRequest(ctx, by, op, payload)
	if err == nil {
		payload, err = json.Marshal(said)
	}
	if err == nil {
		err = json.Unmarshal(payload, &answer)
	}
	return answer, err
}

// AskToJoin asks the leader s to admit the server with the given ID and address, using the request that a joining node
// sends.
func AskToJoin(ctx context.Context, s *raftstore.Store, id, address string) error {
	_, err := handleMemberRequest(ctx, s, serverid.ID(id), peerrpc.OpJoin,
		map[string]string{"id": id, "address": address})
	return err
}

// AskToLeave makes s ask its leader to remove the server with the given ID, using the request that a leaving node
// sends. It retries until there is a leader.
func AskToLeave(ctx context.Context, s *raftstore.Store, id string) (err error) {
	req := map[string]string{"id": id, "by": ID(s)}
	for {
		n := testhook.Of(s)
		if leader, ok := n.Replica.Raft.Leader(); ok {
			err = n.Peers.Call(ctx, leader, peerrpc.OpDrop, req, &struct{}{})
		} else {
			_, err = handleMemberRequest(ctx, s, n.Replica.ID, peerrpc.OpDrop, req)
		}
		if !errors.Is(err, batch.ErrRetry) || !wait.Poll(ctx, nil) {
			return err
		}
	}
}

// RemoveAs asks the leader s to remove the named node, on behalf of the server whose ID is by.
func RemoveAs(ctx context.Context, s *raftstore.Store, by, name string) error {
	_, err := handleMemberRequest(ctx, s, serverid.ID(by), peerrpc.OpDrop, map[string]string{"name": name, "by": by})
	return err
}

// NotifyRemoved tells the node that it has been removed from its cluster.
func NotifyRemoved(s *raftstore.Store) { testhook.Of(s).Member.OnRemoved("") }

// DialRaft opens and closes a Raft connection to the server with the given ID and address.
func DialRaft(s *raftstore.Store, id, address string) error {
	to := peernet.Peer{ID: serverid.ID(id), Address: address}
	c, err := testhook.Of(s).Replica.Layer.Dial(raft.ServerAddress(to.String()), time.Second)
	if err != nil {
		return err
	}
	return c.Close()
}
