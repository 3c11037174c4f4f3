package cluster

import (
	"encoding/json"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// FuzzMemberRequest checks that decoding and authorizing an arbitrary membership request does not panic.
func FuzzMemberRequest(f *testing.F) {
	f.Add(byte(peerrpc.OpJoin&0xff), []byte(`{"id":"n2/00000001","address":"127.0.0.1:1"}`))
	f.Fuzz(func(t *testing.T, number byte, b []byte) {
		var req request
		if json.Unmarshal(b, &req) == nil {
			req.senderMatches("n1/00000001", codec.ClassPeer.Op(number))
		}
	})
}

// TestRequestEncoding checks the JSON field names of membership requests and responses, which other releases depend on.
func TestRequestEncoding(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]any{
		`{"id":"n1/1","name":"n1","address":"h:1","dry":true,"by":"n2/2","founding":"f","sealed_by":"r",` +
			`"reads_level":9}`: request{ID: "n1/1", Name: "n1", Address: "h:1", Dry: true, By: "n2/2",
			ClusterListHash: "f", SealedBy: "r", ReadsLevel: 9},
		`{"member":true,"address":"h:1","reason":"r"}`: response{Member: true, Address: "h:1", Reason: "r",
			leader: "n1/1"},
		`{"id":"n1/1","phase":"new","founder":"n2/2","founding":"f","leader":{"ID":"n3/3","Address":"h:3"},` +
			`"stuck":"s","status":{"id":"n1/1"},"replaced":["n4/4"]}`: probe.Hello{ID: "n1/1",
			Phase: datadir.PhaseNew, Founder: "n2/2", ClusterListHash: "f", Stuck: "s",
			Leader: peernet.Peer{ID: "n3/3", Address: "h:3"}, Status: []byte(`{"id":"n1/1"}`),
			Replaced: []serverid.ID{"n4/4"}},
	} {
		if got, err := json.Marshal(v); string(got) != want {
			t.Errorf("%T is sent as %s, %v", v, got, err)
		}
	}
}
