package peernet

import (
	"io"
	"net"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

func TestDialClosesConnectionsToFormerMembers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		members := make(map[serverid.ID]bool)
		leader := listen(t, refuseAll).Layer(Peer{ID: "n1/00000001", Address: "127.0.0.1:1"})
		leader.Start(func(id serverid.ID) bool { return members[id] }, nil)
		join := func(id serverid.ID) net.Conn {
			m := listen(t, refuseAll)
			l := layer(m, Peer{ID: id, Address: m.Addr().String()})
			members[id] = true
			c, err := leader.Dial(raft.ServerAddress(l.self.String()), testutil.Timeout)
			testutil.OK(t, err)
			t.Cleanup(func() { c.Close() })
			return c
		}
		isOpen := func(c net.Conn) bool {
			_, err := io.WriteString(c, "x")
			return err == nil
		}
		stays, leaves := join("n2/00000001"), join("n3/00000001")
		delete(members, "n3/00000001")
		joins := join("n4/00000001")
		if !isOpen(stays) || isOpen(leaves) || !isOpen(joins) {
			t.Errorf("open connections: to a member %v, to a former member %v, to the new member %v",
				isOpen(stays), isOpen(leaves), isOpen(joins))
		}

		stays.Close()
		joins.Close()
		if n := len(leader.dialed.open); n != 0 {
			t.Errorf("the layer still tracks %d closed connections", n)
		}
	})
}
