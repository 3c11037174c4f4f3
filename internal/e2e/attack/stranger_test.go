package attack

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// blind connects with a certificate, whoever is there.
func blind(s *tlsconf.Source) *tls.Config {
	c := s.Client(tlsconf.ClientOptions{Roles: tlsconf.Roles})
	c.VerifyConnection = nil
	return c
}

func text(s string) string { return string(rune(len(s))) + s }

// question is a peer request after its greeting, of a node with an ID for whichever node is there.
func question(from string, op wire.Op, payload string) []byte {
	return wire.AppendMessage([]byte("p"+text(from)+text("")), &wire.Message{Op: op, Payload: []byte(payload)})
}

// Operations of peer requests; see package raftstore/internal/cluster/peerrpc.
var (
	opWrite    = wire.ClassPeer.Op(0)
	opRead     = wire.ClassPeer.Op(1)
	opHello    = wire.ClassPeer.Op(4)
	opJoin     = wire.ClassPeer.Op(5)
	opMove     = wire.ClassPeer.Op(6)
	opDrop     = wire.ClassPeer.Op(7)
	opTransfer = wire.ClassPeer.Op(8)
	opFound    = wire.ClassPeer.Op(10)
)

// Whoever has no certificate of a node of this cluster hears nothing at a peer port.
func TestStrangers(t *testing.T) {
	before(t, 64<<20)
	victim := our.servers[0]
	for _, s := range []struct {
		name string
		cfg  *tls.Config
		said string
	}{
		{"without TLS", nil, "does not speak TLS"},
		{"without a certificate", &tls.Config{InsecureSkipVerify: true}, "has no certificate"},
		{"with a client's certificate", blind(holds(t, "ca", "web1")), "client/web1 has another role"},
		{"with an admin's certificate", blind(holds(t, "ca", "me")), "admin/me has another role"},
		{"with a monitor's certificate", blind(holds(t, "ca", "watch")), "monitor/watch has another role"},
		{"with another cluster's certificate", blind(holds(t, "other", "n2")), "of another CA"},
		{"with another node's name", blind(holds(t, "ca", "n2")), "certificate is another node's"},
	} {
		says(t, victim, func() {
			var c net.Conn = dial(t, "tcp", victim.Peer)
			if s.cfg != nil {
				c = tls.Client(c, s.cfg)
			}
			_, _ = c.Write(question("x1/00000001", opHello, "{}")) // it may be refused in the handshake
			silent(t, s.name, c)
		}, "remote=", s.said)
	}
}
