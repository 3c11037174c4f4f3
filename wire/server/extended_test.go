package server_test

import (
	"context"
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestUnknownOperation checks that an operation from a future protocol version is rejected, and that the connection
// stays usable.
func TestUnknownOperation(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := start(t, "tcp", server.Config{Store: newMemory(t)})
		later := wire.ClassState.Op(200)
		rules := wire.Responses.WithState()
		rules.Later = true
		nc := testutil.Dial(t, "tcp", s.addr.String())
		for i, ask := range []wire.Message{{UID: 1, Op: later, Payload: make([]byte, 3*framing.MaxFrameData)},
			{UID: 2, Op: wire.OpHave, Payload: []byte("id")}} {
			_, err := nc.Write(wire.AppendMessage(nil, &ask))
			testutil.OK(t, err)
			var m wire.Message
			testutil.OK(t, wire.NewReader(nc, rules).Read(&m))
			want := []wire.Status{wire.UnknownRequest, wire.NotOK}[i]
			if m.UID != ask.UID || m.Op != ask.Op || len(m.Payload) != 1 || wire.Status(m.Payload[0]) != want {
				t.Errorf("%v: unexpected response %+v", ask.Op, m)
			}
		}
		if stats := s.Stats(); stats.Answered(later, wire.UnknownRequest) != 1 || stats.Requests() != 2 {
			t.Errorf("unexpected statistics: %+v", stats)
		}
	})
}

// askFarewell asks the server to announce its shutdown, as a proxy does. The response also says how many operations on
// Redis and memcached keys the server supports. askFarewell checks that this number equals ops.
func (c *client) askFarewell(ops byte) {
	c.t.Helper()
	if got := c.roundTrip(wire.OpHave, []byte(codec.Farewell)); string(got) != string([]byte{byte(wire.NotOK), ops}) {
		c.t.Fatalf("unexpected response to codec.Farewell: %x", got)
	}
}

// TestServerReportsOperations checks that a client learns which operations the server supports, and so does not lose
// its connection by sending an unsupported one.
func TestServerReportsOperations(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		sessions := store.Func(func(context.Context, *store.Request) store.Result {
			return store.Result{Err: wire.NotOK}
		})
		for want, keeps := range map[int]store.Store{0: struct{ store.Store }{sessions},
			codec.StateOpsWatch: sessions} {
			s := start(t, "tcp", server.Config{Store: keeps})
			nc := testutil.Dial(t, "tcp", s.addr.String())
			c := wireclient.NewConn(nc, wireclient.ConnConfig{Rules: wire.Responses.WithState()})
			defer c.Close()
			remote.LinkOf(c).AskFarewell()
			testutil.Eventually(t, "the server reports its supported operations", func() bool {
				n, said := remote.LinkOf(c).StateOps()
				return said && n == want
			})
			_, err := c.Do(t.Context(), codec.OpLoad, codec.AppendLoad(nil, []byte("key"), true))
			if refused := errors.Is(err, wireclient.ErrNotSent); refused != (want == 0) || c.Err() != nil {
				t.Errorf("%d supported operations: LOAD error %v, connection error %v", want, err, c.Err())
			}
		}
	})
}
