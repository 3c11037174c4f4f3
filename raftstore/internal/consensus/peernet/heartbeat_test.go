package peernet

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// TestHeartbeatsDontWaitForRaft checks that the transport itself responds to a heartbeat from the current leader and
// term, and forwards it to Raft later. All other requests are left to Raft.
func TestHeartbeatsDontWaitForRaft(t *testing.T) {
	tr := NewTransport("n1/1", nil, Hooks{Follows: func(leader serverid.ID, term uint64) (uint64, bool) {
		return 42, leader == "n2/1" && term == 7
	}})
	for _, c := range []struct {
		leader serverid.ID
		req    raft.AppendEntriesRequest
		want   bool
	}{
		{"n2/1", raft.AppendEntriesRequest{Term: 7}, true},
		{"n2/1", raft.AppendEntriesRequest{Term: 7}, true},
		{"n2/1", raft.AppendEntriesRequest{Term: 8}, false},
		{"n3/1", raft.AppendEntriesRequest{Term: 7}, false},
		{"n2/1", raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 41, PrevLogTerm: 7}, false},
		{"n2/1", raft.AppendEntriesRequest{Term: 7, Entries: []*raft.Log{{Index: 1}}}, false},
	} {
		c.req.ID = []byte(c.leader)
		answer := make(chan raft.RPCResponse, 1)
		if got := tr.respondToHeartbeat(raft.RPC{Command: &c.req, RespChan: answer}); got != c.want {
			t.Errorf("%+v from %s: %v", c.req, c.leader, got)
		}
		if !c.want {
			continue
		}
		resp := (<-answer).Response.(*raft.AppendEntriesResponse)
		if !resp.Success || resp.Term != 7 || resp.LastLog != 42 || string(resp.ID) != "n1/1" {
			t.Errorf("%+v from %s: %+v", c.req, c.leader, resp)
		}
	}
	go tr.forwardHeartbeats()
	defer close(tr.done)
	forwarded := (<-tr.Consumer()).Command.(*raft.AppendEntriesRequest)
	if !isHeartbeat(forwarded) || forwarded.Term != 7 {
		t.Errorf("Raft received %+v, want a heartbeat of term 7", forwarded)
	}
}
