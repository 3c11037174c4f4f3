package peernet

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A heartbeat that would change nothing is answered while Raft is busy, and Raft hears of it later. Any other one is
// for Raft.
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
	if heard := (<-tr.Consumer()).Command.(*raft.AppendEntriesRequest); !isHeartbeat(heard) || heard.Term != 7 {
		t.Errorf("Raft heard %+v", heard)
	}
}
