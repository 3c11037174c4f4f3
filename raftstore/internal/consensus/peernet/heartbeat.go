package peernet

import (
	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Heartbeats don't wait for disks
//
// Raft answers all requests from one goroutine, which also writes to the disk and receives snapshots. A leader whose
// heartbeats wait behind that takes the follower for lost, and steps down when a majority of disks are slow. The
// library's own remedy handles heartbeats beside that goroutine, and so changes the term beside it
// (hashicorp/raft#695).
//
// Here the transport answers a heartbeat itself if the heartbeat would change nothing: it is in this node's current
// term, and from the leader that this node follows (Hooks.Follows). Any other heartbeat goes to Raft. Raft hears of an
// answered one as soon as it is free, so that it knows when it last heard from the leader.
//
// Why that is safe:
//
//   - Terms, votes and entries: the transport changes none. If Raft is about to enter a later term, it has forgotten
//     its leader before it writes that term, so the answer is one that was true when the heartbeat arrived.
//   - What the leader does with the answer: it keeps its lease, and sends entries to a node that answers (see
//     followerHealth). A heartbeat's answer acknowledges no entry. The lease decides only when a leader steps down by
//     itself; nothing is read or committed because of it.
//   - Reads: a leader proves that it still leads by the terms that voters tell it over the peer connections, or send
//     with their questions (stillLeads and termProof in package raftstore), never by heartbeats.
//   - Leader changes: a follower that is busy with its disk can't vote until it is free, as before. One that gives up
//     its leader stops answering that leader's heartbeats at the same moment.
//   - Removed servers: Admit has refused whoever may not lead this node, before.
//   - A process that is suspended or gone answers nothing. One whose disk hangs ends itself (package raftlog).

// respondToHeartbeat answers a heartbeat that would change nothing, and has Raft hear of it later.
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
	default: // Raft has yet to hear of an earlier one
	}
	return true
}

// forwardHeartbeats passes heartbeats to Raft that were answered.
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

// pass hands Raft a request, when Raft is free.
func (t *Transport) pass(rpc raft.RPC) {
	select {
	case t.inbox <- rpc:
	case <-t.done:
	}
}
