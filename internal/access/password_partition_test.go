package access_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A stallingNetwork delays the traffic to some peer addresses, without closing the connections.
type stallingNetwork struct {
	raftstore.Network
	// isStalled reports whether the connections that the node has dialed to address must wait.
	isStalled func(address string) bool
}

func (n stallingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return stallingConn{nc, func() bool { return n.isStalled(address) }}, nil
}

type stallingConn struct {
	net.Conn
	isStalled func() bool
}

func (c stallingConn) Write(b []byte) (int, error) {
	for c.isStalled() {
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// TestRemovedPasswordAtACutOffFollower removes a password while a follower is cut off. The follower's requests then
// reach the leader before the Raft log reaches the follower.
func TestRemovedPasswordAtACutOffFollower(t *testing.T) {
	testutil.LargeButRaced(t)
	eachPasswordRoute(t, func(t *testing.T, via route) {
		var cutFrom, cutTo atomic.Value // the peer address of the follower, or ""
		s := newRuledSite(t, 3, func(cfg *raftstore.Config) {
			own := cfg.Peer
			cfg.Heartbeat = 8 * time.Second
			cfg.Network = stallingNetwork{cfg.Network, func(to string) bool {
				return cutFrom.Load() == own || cutTo.Load() == to
			}}
		})
		defer cutTo.Store("")
		defer cutFrom.Store("")
		leader, follower := s.Leader(), s.Followers()[0]
		e := via(s, "shop", follower)
		s.setPasswords("shop", newPassword, passwordOf("shop"))
		const script = "EVAL redis.call('SET',ARGV[1],1)~return~redis.call('GET','k') 0 "
		scripted, pipelined := e.Connect("SELECT 1", script+"before"), e.Connect("SELECT 1")

		cutFrom.Store(follower.Config.Peer)
		cutTo.Store(follower.Config.Peer)
		s.setPasswords("shop", newPassword)
		root := s.direct("root", leader).Connect("SELECT 1", "SET k "+secret)
		scripted.Send(script + "by-script")
		pipelined.Send("GET k", "SET by-pipeline 1")
		// The follower stops waiting for the rules after half a lease, and the leader declines much older requests.
		synctest.Sleep(access.Lease * 3 / 4)
		cutFrom.Store("")
		synctest.Sleep(time.Second)
		cutTo.Store("")
		if replies := fmt.Sprint(scripted.Receive(), pipelined.Receive()); strings.Contains(replies, secret) {
			t.Errorf("the removed password has read a new value: %s", replies)
		}
		root.Want("KEYS by-*", "[]")
	})
}

// TestRemovedPasswordWhileWaitingAtAFollower removes a password while its command waits for the lock of a key.
func TestRemovedPasswordWhileWaitingAtAFollower(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 2)
		shop := s.passwordAtNode("shop").Connect()
		first, root := s.direct("root", s.Followers()[0]).Connect(), s.direct("root", s.Leader()).raw()
		release := root.reserve(store.Name{Key: "n"})
		first.Send("INCR n")
		synctest.Sleep(10 * time.Millisecond)
		shop.Send("INCR n")
		synctest.Sleep(10 * time.Millisecond)
		s.setPasswords("shop", newPassword)
		_, err := s.Followers()[0].AccessGuard().Policy(s.Context()) // This renews the lease.
		testutil.OK(t, err)
		root.want(release, wire.OK)
		shop.Receive() // The reply is an error, or the end of the connection.
		s.direct("root").Connect().Want("GET n", "1")
	})
}
