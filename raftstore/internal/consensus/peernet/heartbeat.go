package peernet

import (
	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Responding to heartbeats without waiting for the disk
//
// hashicorp/raft handles all requests on one goroutine, which also writes to disk and receives snapshots. If heartbeats
// queue behind that work, the leader considers the follower lost, and steps down when a majority of disks are slow. The
// library's own fast path handles heartbeats concurrently with that goroutine, and therefore races on the term
// (hashicorp/raft#695).
//
// Instead, the transport responds to a heartbeat itself if the heartbeat is for this node's current term, and from the
// leader that this node follows or has just voted for (Hooks.Follows). Every other heartbeat goes to Raft. Raft also
// receives the handled heartbeat as soon as it is free, so that it can reset its election timer.
//
// This is safe for the following reasons:
//
//  1. The transport changes no term, vote or entry. A term has only one leader, and this node had not yet stored a
//     newer term, so the response was true when the heartbeat arrived.
//  2. A heartbeat response acknowledges no entry. The leader uses it only to keep its lease and to resume replication
//     (see followerHealth). The lease determines only when a leader steps down; no read or commit depends on it.
//     The exception is a request that Hooks.Admit has emptied, because this node has already committed all its entries.
//  3. Reads never rely on heartbeats. A leader confirms its leadership from the terms that voters report over the peer
//     connections (see package replica).
//  4. A follower that is busy with its disk still cannot vote until it is free. A follower that gives up on its leader
//     stops responding to that leader's heartbeats in the same step.
//  5. Hooks.Admit has already rejected removed servers and any other sender that may not lead this node.
//  6. A suspended or dead process responds to nothing, and a process whose disk hangs stops itself (see package
//     raftlog).

// respondToHeartbeat responds to rpc directly if it is a heartbeat from the current leader in the current term, and
// queues a copy for Raft. It reports whether it responded.
func (t *Transport) respondToHeartbeat(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(req) || t.hooks.Follows == nil {
		return false
	}
	last, follows := t.hooks.Follows(serverid.ID(req.ID), req.Term)
	if !follows {
		return false
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.id)}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header, Term: req.Term, LastLog: last, Success: true}, nil)
	select {
	case t.heartbeats <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
	default: // Drop this heartbeat, because an earlier heartbeat is still queued for Raft.
	}
	return true
}

// forwardHeartbeats delivers heartbeats to Raft after the transport has responded to them, so that Raft resets its
// election timer.
func (t *Transport) forwardHeartbeats() {
	for {
		select {
		case rpc := <-t.heartbeats:
			t.pass(rpc)
		case <-t.done:
			return
		}
	}
}

// pass delivers rpc to Raft. It blocks until Raft receives the request or the transport is closed.
func (t *Transport) pass(rpc raft.RPC) {
	select {
	case t.inbox <- rpc:
	case <-t.done:
	}
}
