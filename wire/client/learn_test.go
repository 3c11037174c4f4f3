package client

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestLearnOnLostConnection checks that Conn.Learn, which asks for the server's supported operations, fails if the
// connection is lost before the response. Otherwise the server would be mistaken for an old version.
func TestLearnOnLostConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{})
		go func() {
			p.request()
			p.nc.Close()
		}()
		if err := c.Learn(t.Context()); !errors.Is(err, ErrNotSent) {
			t.Errorf("Learn: %v", err)
		}
	})
}

// TestLearnOnBusyConnection checks that Conn.Learn, which asks for the server's supported operations, waits instead of
// failing if the maximum number of requests is in flight.
func TestLearnOnBusyConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newConnPair(t, ConnConfig{MaxInFlight: 1})
		_, err := c.Start(wire.OpHave, []byte("id"), func([]byte, error) {})
		testutil.OK(t, err)
		first := p.request()
		remote.LinkOf(c).AskFarewell()
		learned := make(chan error, 1)
		go func() { learned <- c.Learn(t.Context()) }()
		synctest.Wait()
		if len(learned) > 0 {
			t.Fatalf("Learn returned %v without asking", <-learned)
		}
		p.respond(first, "\x01")
		p.respond(p.request(), string([]byte{byte(wire.NotOK), codec.StateOpsWatch}))
		testutil.OK(t, <-learned)
		if n, said := remote.LinkOf(c).StateOps(); !said || n != codec.StateOpsWatch {
			t.Errorf("StateOps: %d, %v", n, said)
		}
	})
}
