package optional_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// secret is a value that a refused client must not learn.
const secret = "hush"

// wantResponse sends a request of distcache's own protocol to e, and checks its status. A refusal must have no data.
func wantResponse(t *testing.T, e testsite.Endpoint, op wire.Op, payload []byte, want wire.Status) {
	t.Helper()
	nc := e.Dial(e.Wire)
	_, err := nc.Write(wire.AppendMessage(nil, &wire.Message{Op: op, Payload: payload}))
	testutil.OK(t, err)
	var m wire.Message
	testutil.OK(t, wire.NewReader(nc, wire.Responses.WithState()).Read(&m))
	if got := wire.Status(m.Payload[0]); got != want || got != wire.OK && len(m.Payload) > 1 {
		t.Errorf("%v: status %d in %d bytes, want status %d", op, got, len(m.Payload), want)
	}
}

// An opaqueWrapper hides its node from the servers, as a store.Func does.
type opaqueWrapper struct{ backend }

func (opaqueWrapper) Unwrap() store.Store { return nil }

// An unwrappable is a wrapper with Unwrap. It answers every Load itself.
type unwrappable struct{ backend }

func (w unwrappable) Unwrap() store.Store { return w.backend }

func (unwrappable) Load(context.Context, []byte, bool) (wire.Record, error) {
	return wire.Record{Version: 1, Value: []byte("wrapped")}, nil
}

func TestRulesHoldBehindWrappers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		node := s.Leader().Store
		wrapper := unwrappable{unwrappable{node}}
		if found := optional.Of(wrapper); found.Cluster == nil || found.Topology == nil || found.Batcher != nil {
			t.Errorf("wrong optional interfaces: %+v", found)
		}
		as := func(name string) fronttest.RedisConn { return s.At(name, wrapper).Connect() }
		as("shop").Want("SET k 1", "OK")
		as("shop").Want("GET k", "wrapped")
		as("blog").Want("GET k", fronttest.NoPerm)
		as("blog").Want("SET k 2", fronttest.NoPerm)
	})
}

func TestOpaqueWrapperIsRefusedOnceThereAreRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 1)
		node := s.Leader().Store
		e := s.At("", opaqueWrapper{node})
		c, subscriber := e.Connect("SET k "+secret), e.Connect("SUBSCRIBE shop:a")
		c.Want("GET k", secret)

		s.SetStandardRules()
		for _, command := range []string{"GET k", "SET k 2", "INCR n", "MGET k n", "KEYS *", "DBSIZE", "FLUSHALL",
			"PUBLISH shop:a m", "BLPOP list 1", "EVAL return~redis.call('GET','k') 0"} {
			c.Want(command, fronttest.NoPerm)
		}
		s.Direct("shop").Connect("PUBLISH shop:a " + secret)
		synctest.Sleep(time.Second)
		if got := subscriber.Arrived(); strings.Contains(got, secret) {
			t.Error("the subscriber has received a message")
		}
		wantResponse(t, e, wire.OpAdd, wire.AppendAdd(nil, []byte("id"), []byte(secret), time.Hour), wire.NotOK)
		for op, payload := range map[wire.Op][]byte{
			codec.OpLoad:  codec.AppendLoad(nil, []byte("k"), true),
			codec.OpStore: codec.AppendStore(nil, []byte("k"), new(wire.Record), wire.Condition{}),
			codec.OpScan:  codec.AppendScan(nil, 0, 0, 1000, nil),
			codec.OpCount: nil,
			codec.OpWatch: codec.AppendWatch(nil, &codec.Watch{Filters: []wire.Filter{{Kinds: wire.Stored}}}),
		} {
			wantResponse(t, e, op, payload, wire.Denied)
		}
		if node.Have(s.Context(), []byte("id")) != wire.NotOK {
			t.Error("the session was added")
		}
		s.Direct("shop").Connect().Want("GET k", secret)
		if !strings.Contains(s.Log.String(), "Unwrap") {
			t.Errorf("the node does not name the remedy:\n%s", s.Log)
		}
	})
}
