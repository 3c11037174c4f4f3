package server_test

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestRequestsInOtherDB checks that a READ or CHANGE that stands for a store.Request has the same result whether or not
// the server recovers that request. It does not for a wrapped store.
func TestRequestsInOtherDB(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		node := s.Leader().Store
		list := wire.Part{Do: wire.DoStore, DB: 1, Key: []byte("list"), Record: wire.Record{Type: wire.TypeList}}
		_, err := node.Commit(t.Context(), []wire.Part{list})
		testutil.OK(t, err)
		type wrapper struct{ store.Wide }
		for _, e := range []testsite.Endpoint{s.Direct("shop"), s.Proxied("shop"), s.At("shop", wrapper{node})} {
			nc := e.Dial(e.Wire)
			responses := wire.NewReader(nc, wire.Responses.WithState())
			do := func(r store.Request) store.Result {
				op, payload, err := remote.Encode(nil, &r)
				testutil.OK(t, err)
				_, err = nc.Write(wire.AppendMessage(nil, &wire.Message{Op: op, Payload: payload}))
				testutil.OK(t, err)
				var m wire.Message
				testutil.OK(t, responses.Read(&m))
				if m.Op != codec.OpRead && m.Op != codec.OpChange {
					t.Fatalf("got a response to %v", m.Op)
				}
				result, err := remote.DecodeInOtherDB(op, m.Payload)
				testutil.OK(t, err)
				return result
			}
			key := []byte("k")
			put := do(store.Request{Op: store.Put, DB: 1, ID: key, Data: []byte("v"), Flags: 7, Timeout: time.Hour})
			got := do(store.Request{Op: store.Load, DB: 1, ID: key})
			if got.Err != nil || string(got.Data) != "v" || got.Version != put.Version || got.Flags != 7 ||
				got.Timeout <= 0 {
				t.Errorf("got %+v after %+v", got, put)
			}
			for want, r := range map[error]store.Request{
				nil:            {Op: store.Load, DB: 1, ID: key, Brief: true},
				wire.NotOK:     {Op: store.Load, DB: 1, ID: []byte("none")},
				wire.OtherType: {Op: store.Load, DB: 1, ID: list.Key},
				wire.Denied:    {Op: store.Load, DB: 3, ID: key},
			} {
				if got := do(r); got.Err != want || len(got.Data) > 0 {
					t.Errorf("%+v: got %+v, want %v", r, got, want)
				}
			}
			if got := do(store.Request{Op: store.Put, DB: 3, ID: key}); got.Err != wire.Denied {
				t.Errorf("a write to another application's database: got %+v", got)
			}
		}
	})
}
