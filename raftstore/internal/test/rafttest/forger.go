package rafttest

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
)

// unusedAddress is the address that a Forger advertises if it impersonates no member.
const unusedAddress = "127.0.0.1:1"

// A Forger sends Raft requests to a node under another node's server ID.
type Forger struct {
	*raft.NetworkTransport
	from raft.ServerID
}

// Header returns the header for the requests of f.
func (f *Forger) Header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: 3, ID: []byte(f.from), Addr: []byte(f.from)}
}

// Forge returns a Forger that sends requests to the node "to" under the server ID from.
func Forge(t *testing.T, from string, to *testcluster.Node) *Forger {
	t.Helper()
	announces := unusedAddress
	members, err := to.Members(t.Context())
	testutil.OK(t, err)
	// Find the impersonated member's address, because a sender that advertises another address is refused.
	for _, m := range members {
		if strings.HasPrefix(from, m.Name+"/") {
			announces = m.Address
		}
	}
	return newForger(t, from, announces, to)
}

// newForger is like Forge, but advertises the given address.
func newForger(t *testing.T, from, announces string, to *testcluster.Node) *Forger {
	t.Helper()
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	tr := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: forgedStream{l, network, from, ID(to.Store), to.Config.Peer, announces}, MaxPool: 1,
		Timeout: 5 * time.Second})
	t.Cleanup(func() { tr.Close() })
	return &Forger{tr, raft.ServerID(from)}
}

// forgedStream is a raft.StreamLayer that impersonates another node. Its connection headers claim the server ID in its
// from field.
type forgedStream struct {
	net.Listener
	network      testutil.Network
	from, to, at string
	announces    string // the address that the sender advertises
}

func (g forgedStream) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	c, err := g.network.Dial(context.Background(), g.at)
	if err != nil {
		return nil, err
	}
	greeting := []byte{'R'}
	for _, s := range []string{g.from, g.announces, g.to} {
		greeting = append(append(greeting, byte(len(s))), s...)
	}
	_, err = c.Write(greeting)
	return c, err
}
