package raftstore

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// TestUnknownPeerRequest checks that a peer request from a newer version is refused, and that the connection remains
// usable.
func TestUnknownPeerRequest(t *testing.T) { testutil.Bubble(t, testUnknownPeerRequest) }

func testUnknownPeerRequest(t *testing.T) {
	s := openStandalone(t)
	ours, theirs := net.Pipe()
	go s.peerPort.Serve(theirs, s.node.Load().ID, "")
	rules := peerrpc.Responses
	rules.Later = true
	conn := client.NewConn(ours, client.ConnConfig{Rules: rules})
	defer conn.Close()
	answer, err := conn.Do(t.Context(), codec.ClassPeer.Op(0xff), []byte("?"))
	if err != nil || len(answer) < 2 || answer[0] != peerrpc.CodeUnknown {
		t.Errorf("answered %q, %v", answer, err)
	}
	answer, err = conn.Do(t.Context(), peerrpc.OpTerm, nil)
	if want := binary.BigEndian.AppendUint64([]byte{byte(wire.OK)}, s.node.Load().Raft.Term()); err != nil ||
		!bytes.Equal(answer, want) {
		t.Errorf("term request: got %x, %v; want %x", answer, err, want)
	}
}
