package peernet

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestConnectionsAreNotStuck checks that dialed connections have a TCP user timeout, so that they are closed promptly
// after a network or peer failure.
func TestConnectionsAreNotStuck(t *testing.T) {
	testutil.Large(t)
	m, err := open(rawconn.TCP{}, "127.0.0.1:0", discard, refuseAll)
	testutil.OK(t, err)
	defer m.Close()
	c, err := dialPeer(t.Context(), rawconn.TCP{}, Peer{Address: m.Addr().String()})
	testutil.OK(t, err)
	defer c.Close()
	if d := userTimeout(t, c); d != peerUserTimeout {
		t.Errorf("for peer requests: %s", d)
	}
	c, err = layer(m, self).Dial(target("n2/00000001", raft.ServerAddress(m.Addr().String())), time.Minute)
	testutil.OK(t, err)
	defer c.Close()
	if d := userTimeout(t, c.(*dialedConn).Conn.(*progressConn).Conn); d != rpcTimeout {
		t.Errorf("for Raft: %s", d)
	}
}

func userTimeout(t *testing.T, c net.Conn) time.Duration {
	t.Helper()
	raw, err := c.(*rawconn.Conn).Conn.(*net.TCPConn).SyscallConn()
	testutil.OK(t, err)
	var ms int
	testutil.OK(t, raw.Control(func(fd uintptr) {
		ms, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	}))
	testutil.OK(t, err)
	return time.Duration(ms) * time.Millisecond
}
