package peernet

import (
	"context"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// headerFrom returns the encoded header of a non-Raft peer connection from the given server.
func headerFrom(t testing.TB, from serverid.ID) []byte {
	t.Helper()
	b, err := connHeader{kind: kindPeer, from: Peer{ID: from}}.bytes()
	testutil.OK(t, err)
	return b
}

// isOpenConn reports whether the remote end still has c open. The remote end must not send any data.
func isOpenConn(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(time.Nanosecond))
	_, err := c.Read(make([]byte, 1))
	c.SetReadDeadline(time.Time{})
	return isTimeout(err)
}

// TestManyConnections checks that a connection flood evicts the flooder's own oldest connections, and never another
// member's.
func TestManyConnections(t *testing.T) {
	for _, c := range []struct {
		name  string
		bound int
		// from returns the sender ID of connection i. An empty ID means that the connection sends no header.
		from func(i int) serverid.ID
	}{
		{"that never greet", maxUnidentified, func(int) serverid.ID { return "" }},
		{"of one stranger", maxPerNode, func(int) serverid.ID { return "x/00000001" }},
		{"of many strangers", maxNonMembers, func(i int) serverid.ID {
			return serverid.New("x",
				serverid.NewIncarnation())
		}},
		{"of one member", maxPerNode, func(int) serverid.ID { return "n3/00000003" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := pipes{make(chan net.Conn)}
				m, err := Listen("", Options{Network: network, Logger: discard,
					Serve: func(c net.Conn, _, _ serverid.ID) { defer c.Close(); io.Copy(io.Discard, c) }})
				testutil.OK(t, err)
				defer m.Close()
				l := m.Layer(Peer{"n1/00000001", "node:1"})
				l.Start(func(id serverid.ID) bool { return id.Name() != "x" }, roomFor(0))
				open := func(from serverid.ID) net.Conn {
					nc, err := network.Dial(t.Context(), "")
					testutil.OK(t, err)
					if from != "" {
						if _, err := nc.Write(append(headerFrom(t, from), 0)); err != nil {
							t.Fatal(err)
						}
					}
					synctest.Wait()
					return nc
				}
				member := open("n2/00000002")
				var conns []net.Conn
				for i := range c.bound + 5 {
					conns = append(conns, open(c.from(i)))
				}
				if !isOpenConn(member) {
					t.Error("a member's connection was closed")
				}
				for i, nc := range conns {
					if is, want := isOpenConn(nc), i >= 5; is != want {
						t.Fatalf("connection %d of %d: open %v, want %v", i, len(conns), is, want)
					}
				}
				late := open("n2/00000002")
				if !isOpenConn(late) {
					t.Error("a member can't connect")
				}
				for _, nc := range append(slices.Clone(conns), member, late) {
					nc.Close()
				}
			})
		})
	}
}

// stuck is a Security whose accepted connections block in Close until the underlying socket is closed.
type stuck struct{ plain }

func (stuck) Server(_ context.Context, nc net.Conn) (net.Conn, string, error) {
	return testutil.NewStuckTLS(nc), "", nil
}

// TestCutStuckConnection checks that the server can abort a connection without waiting for the peer to finish the TLS
// shutdown.
func TestCutStuckConnection(t *testing.T) { testutil.Bubble(t, testCutStuckConnection) }

func testCutStuckConnection(t *testing.T) {
	served := make(chan net.Conn)
	m, err := Listen("127.0.0.1:0", Options{Network: testutil.NetworkOf(t), Security: stuck{}, Logger: discard,
		Serve: func(c net.Conn, _, _ serverid.ID) {
			served <- c
			io.Copy(io.Discard, c)
			c.Close()
		}})
	testutil.OK(t, err)
	defer m.Close()
	ours, err := dialPeer(t.Context(), testutil.NetworkOf(t), Peer{Address: m.Addr().String()})
	testutil.OK(t, err)
	defer ours.Close()
	if _, err := ours.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	c := <-served
	testutil.Returns(t, "cutting the connection", func() { fair.CloseAbruptly(c) })
}

// writesNow is a fake plaintext connection that has the non-blocking WriteNow method of package rawconn.
type writesNow struct{ net.Conn }

func (writesNow) WriteNow(b []byte) int { return len(b) }

// TestServedWritesNow checks that a connection passed to the Serve callback has the non-blocking WriteNow method only
// if the underlying connection has it. A TLS connection does not.
func TestServedWritesNow(t *testing.T) {
	for _, c := range []struct {
		conn net.Conn
		want bool
	}{{writesNow{}, true}, {struct{ net.Conn }{}, false}} {
		served := (&accepted{Conn: c.conn}).served()
		if _, got := served.(interface{ WriteNow(b []byte) int }); got != c.want {
			t.Errorf("%T: %v", c.conn, got)
		}
	}
}
