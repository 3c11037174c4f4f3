package conformance

import (
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

func startFullNode(t *testing.T) *raftstore.Store {
	node := startNode(t)
	testutil.OK(t, node.ChangeLimit(t.Context(), 0, func(l *raftstore.Limit) { l.MaxKeys, l.Keep = 1, true }))
	testutil.OK(t, put(t.Context(), node, []byte("first"), timeout(time.Hour)))
	return node
}

// TestFullStore checks that every write reports a full store as ErrFull, and that an outage is not reported so.
func TestFullStore(t *testing.T) {
	for name, route := range routes {
		testutil.RunBubble(t, name, func(t *testing.T) {
			node := startFullNode(t)
			s, key := route(t, node), []byte("second")
			for name, write := range writes {
				err := write(t.Context(), s, key, timeout(time.Hour))
				if !errors.Is(err, store.ErrFull) || !errors.Is(err, wire.Disconnected) {
					t.Errorf("%s: got %v, want ErrFull, which matches Disconnected", name, err)
				}
			}
			testutil.OK(t, node.Close())
			if err := put(t.Context(), s, key, timeout(time.Hour)); err == nil || errors.Is(err, store.ErrFull) {
				t.Errorf("Put in an outage: got %v, want another error than ErrFull", err)
			}
		})
	}
}

// TestFullStoreKeepsItsStatus checks the status that clients without request IDs get for a STORE on a full store.
func TestFullStoreKeepsItsStatus(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, at := serve(t, startFullNode(t))
		nc, err := at.Dial(t.Context())
		testutil.OK(t, err)
		conn := client.NewConn(nc, client.ConnConfig{})
		defer conn.Close()
		request := codec.AppendStore(nil, []byte("second"), &wire.Record{}, wire.Condition{})
		response, err := conn.Do(t.Context(), codec.OpStore, request)
		testutil.OK(t, err)
		if _, err := codec.ParseStored(response); err != wire.Disconnected {
			t.Errorf("got %v, want Disconnected", err)
		}
	})
}
