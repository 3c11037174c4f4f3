package attack

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// unverifiedTLS returns a TLS client configuration that presents the certificate in s and does not verify the server.
func unverifiedTLS(s *tlsconf.Source) *tls.Config {
	c := s.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles})
	c.VerifyConnection = nil
	return c
}

func lengthPrefixed(s string) string { return string(rune(len(s))) + s }

// encodePeerRequest returns a connection header followed by one node-to-node request. The first argument is the
// sender's ID for the header. The recipient's ID is left empty, which every node accepts.
func encodePeerRequest(from string, op wire.Op, payload string) []byte {
	return wire.AppendMessage([]byte("p"+lengthPrefixed(from)+lengthPrefixed("")),
		&wire.Message{Op: op, Payload: []byte(payload)})
}

// These are the operation codes of node-to-node requests, as defined in raftstore/internal/cluster/peerrpc.
var (
	opWrite     = codec.ClassPeer.Op(0)
	opRead      = codec.ClassPeer.Op(1)
	opHello     = codec.ClassPeer.Op(4)
	opJoin      = codec.ClassPeer.Op(5)
	opMove      = codec.ClassPeer.Op(6)
	opDrop      = codec.ClassPeer.Op(7)
	opTransfer  = codec.ClassPeer.Op(8)
	opBootstrap = codec.ClassPeer.Op(10)
)

// TestUnauthorizedPeers checks that the peer port sends no data to anyone who lacks a matching node certificate from
// this cluster's CA, and that the node logs the reason.
func TestUnauthorizedPeers(t *testing.T) {
	testutil.Large(t)
	expectUnharmed(t)
	victim := cluster.servers[0]
	for _, s := range []struct {
		name string
		cfg  *tls.Config
		said string
	}{
		{"without TLS", nil, "does not speak TLS"},
		{"without a certificate", &tls.Config{InsecureSkipVerify: true}, "has no certificate"},
		{"with a client's certificate", unverifiedTLS(loadCert(t, "ca", "web1")), "client/web1 has the wrong role"},
		{"with an admin's certificate", unverifiedTLS(loadCert(t, "ca", "me")), "admin/me has the wrong role"},
		{"with a monitor's certificate", unverifiedTLS(loadCert(t, "ca", "watch")), "monitor/watch has the wrong role"},
		{"with a foreign certificate", unverifiedTLS(loadCert(t, "other", "n2")), "unknown CA"},
		{"with another node's name", unverifiedTLS(loadCert(t, "ca", "n2")),
			"certificate belongs to another node"},
	} {
		attackUntilLogged(t, victim, func() {
			var c net.Conn = dial(t, "tcp", victim.Peer)
			if s.cfg != nil {
				c = tls.Client(c, s.cfg)
			}
			_, _ = c.Write(encodePeerRequest("x1/00000001", opHello, "{}")) // the handshake may already fail
			expectSilentClose(t, s.name, c)
		}, "remote=", s.said)
	}
}
