package wire_test

import (
	"net"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPairOfOneTCPConnectionHasItsAddresses passes a connection as inetd does. The servers need its addresses to refuse
// other machines.
func TestPairOfOneTCPConnectionHasItsAddresses(t *testing.T) {
	testutil.Large(t)
	port := testutil.Listen(t, "tcp")
	client := testutil.Dial(t, "tcp", port.Addr().String())
	accepted, err := port.Accept()
	testutil.OK(t, err)
	defer accepted.Close()
	passed := accepted.(*net.TCPConn)
	l := listen(t, "FD:"+inheritDescriptor(t, passed)+":"+inheritDescriptor(t, passed))
	nc, err := l.Accept()
	testutil.OK(t, err)
	defer nc.Close()
	if l.Addr().String() != port.Addr().String() || nc.RemoteAddr().String() != client.LocalAddr().String() {
		t.Errorf("the connection is from %v to %v", nc.RemoteAddr(), l.Addr())
	}
}
