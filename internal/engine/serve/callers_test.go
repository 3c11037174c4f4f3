package serve

import (
	"fmt"
	"maps"
	"net"
	"os"
	"testing"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCallers(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.NeedsLinux(t, "more loopback addresses, and the process behind a socket")
	s := new(Server)
	s.conns = map[*Conn]struct{}{}
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.1", "127.0.0.3"} {
		l := testutil.Listen(t, "tcp", host+":0")
		nc, err := net.Dial("tcp", l.Addr().String())
		testutil.OK(t, err)
		defer nc.Close()
		c := &Conn{nc: nc}
		if host != "127.0.0.3" {
			c.requestCount.Store(7)
		}
		s.conns[c] = struct{}{}
	}
	unix := testutil.Listen(t, "unix")
	nc, err := net.Dial("unix", unix.Addr().String())
	testutil.OK(t, err)
	defer nc.Close()
	c := &Conn{nc: rawconn.Wrap(nc)} // wrap the socket as Server.newConn does
	c.requestCount.Store(3)
	s.conns[c] = struct{}{}
	got := map[string]uint64{}
	s.Callers(func(caller string, n uint64) { got[caller] += n })
	me := fmt.Sprintf("process %d of user %d", os.Getpid(), os.Getuid())
	if !maps.Equal(got, map[string]uint64{"127.0.0.1": 14, "127.0.0.2": 7, me: 3}) {
		t.Error(got)
	}
}
