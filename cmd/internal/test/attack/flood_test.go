package attack

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// flood keeps opening connections to the given address, and holds up to 800 of them open. It connects from 127.0.0.2,
// which stands in for another machine. The returned function stops the flood and returns the number of connections
// made.
func flood(t *testing.T, at string) (stop func() int64) {
	ctx, cancel := context.WithCancel(t.Context())
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	var all sync.WaitGroup
	var n atomic.Int64
	for range 8 {
		all.Go(func() {
			open := make([]net.Conn, 100)
			for i := 0; ctx.Err() == nil; i = (i + 1) % len(open) {
				if c := open[i]; c != nil {
					_ = c.(*net.TCPConn).SetLinger(0) // avoid leaving the port in TIME_WAIT
					c.Close()
				}
				open[i] = nil
				if c, err := d.DialContext(ctx, "tcp", at); err == nil {
					open[i] = c
					n.Add(1)
				}
			}
			for _, c := range open {
				if c != nil {
					c.Close()
				}
			}
		})
	}
	return func() int64 {
		cancel()
		all.Wait()
		return n.Load()
	}
}

// TestFloodOfConnections checks that members can still reach a node whose peer port is flooded with connections.
func TestFloodOfConnections(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	m, victims := rogueMember(t)
	victim := victims[0]
	hello := encodePeerRequest(m.id, opHello, "{}")
	stop := flood(t, victim.Peer)
	served := 0
	calls := scaled(40)
	for range calls {
		c, err := m.dialTLS(victim)
		if err == nil {
			_, err = c.Write(hello)
		}
		if err == nil {
			_, err = io.ReadFull(c, make([]byte, 1))
		}
		if err == nil {
			served++
		}
	}
	t.Logf("%d of %d connections of a member were served, during a flood of %d connections", served, calls, stop())
	if served < calls {
		t.Errorf("only %d of a member's %d connections were served", served, calls)
	}
}

// TestHalfOpenHandshakes checks that clients with certificates can still connect while the client port is flooded with
// connections that never complete a TLS handshake.
func TestHalfOpenHandshakes(t *testing.T) {
	testutil.Large(t)
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	p := &procs.Process{Name: "few", Command: []string{"sh", "-c", `ulimit -n 256 && exec "$@"`, "sh",
		filepath.Join(cluster.bin, "dc_server"), "-memory", "-listen", "TLS:" + free[0],
		"-certs", filepath.Join(cluster.dir, "ca", "n1")}}
	testutil.OK(t, p.Start())
	t.Cleanup(p.Kill)
	testutil.Until(t, func() error {
		c, err := net.Dial("tcp", free[0])
		if err == nil {
			c.Close()
		}
		return err
	})
	for range scaled(2000) {
		dial(t, "tcp", free[0])
	}
	for range 20 {
		c := tls.Client(dial(t, "tcp", free[0]), unverifiedTLS(loadCert(t, "ca", "web1")))
		if err := c.HandshakeContext(t.Context()); err != nil {
			t.Fatalf("handshake of a legitimate client failed: %v\n%s", err, p.Log())
		}
	}
}

// TestUnreadPeerResponses checks that the leader's memory stays bounded when peers send many requests and never read
// the responses.
func TestUnreadPeerResponses(t *testing.T) {
	onlyWithMakeAttack(t)
	expectUnharmed(t)
	leader, _ := cluster.findLeader(t)
	c := cluster.client(t, leader)
	defer c.Close()
	big := addLargestSession(t, c)
	m, _ := rogueMember(t)
	var gets, hellos []byte
	for i := range uint32(5000) {
		gets = wire.AppendMessage(gets, &wire.Message{UID: i, Op: opRead, Payload: append(make([]byte, 9), big...)})
		hellos = wire.AppendMessage(hellos, &wire.Message{UID: i, Op: opHello, Payload: []byte("{}")})
	}
	var all sync.WaitGroup
	for range scaled(32) {
		for by, sent := range map[rogueNode][]byte{m: gets, outsider(t): hellos} {
			c := by.dialPeerRPC(leader)
			all.Go(func() { _, _ = c.c.Write(sent) }) // the server may close the connection mid-write
		}
	}
	all.Wait()
}
