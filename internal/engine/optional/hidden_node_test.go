package optional_test

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/sessiond"
	"github.com/distcache/distcache/wire/store"
)

// These wrappers have no Unwrap, and load records with a context of their own. So the node cannot tell their requests
// from the program's, and only a server that finds the node can enforce its rules.
type (
	detachedNode      struct{ *raftstore.Store }
	detachedInterface struct{ backend }
)

func (w detachedNode) Load(_ context.Context, key []byte, value bool) (wire.Record, error) {
	return w.Store.Load(context.Background(), key, value)
}

func (w detachedInterface) Load(_ context.Context, key []byte, value bool) (wire.Record, error) {
	return w.backend.Load(context.Background(), key, value)
}

func TestRulesHoldBehindEmbeddingWrappers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 1)
		node := s.Leader().Store
		wrappers := []store.Records{detachedNode{node}, &detachedNode{node}, detachedInterface{node},
			&detachedInterface{detachedNode{node}}, unwrappable{detachedInterface{node}}}
		for _, wrapper := range wrappers {
			s.Host(wrapper, nil) // The servers start before there are rules.
		}
		s.SetStandardRules()
		load := codec.AppendLoad(nil, []byte("k"), true)
		for _, wrapper := range wrappers {
			shop, blog := s.At("shop", wrapper), s.At("blog", wrapper)
			shop.Connect().Want("SET k "+secret, "OK")
			blog.Connect().Want("GET k", fronttest.NoPerm)
			wantResponse(t, blog, codec.OpLoad, load, wire.Denied)
			wantResponse(t, shop, codec.OpLoad, load, wire.OK)
		}
	})
}

// A holder has a store in a named field.
type holder struct {
	store.Records
	held store.Store
}

// An unwrappingHolder says that it wraps its embedded store, whatever else it holds.
type unwrappingHolder struct{ holder }

func (h unwrappingHolder) Unwrap() store.Store { return h.Records }

// startServers creates and closes each kind of server for s, and returns the errors.
func startServers(s store.Records) (errs []error) {
	note := func(server io.Closer, err error) {
		if errs = append(errs, err); err == nil {
			server.Close()
		}
	}
	note(server.New(server.Config{Store: s}))
	note(resp.New(resp.Config{Store: s}))
	note(memcache.New(memcache.Config{Store: s}))
	note(sessiond.New(sessiond.Config{Store: s}))
	return errs
}

func TestServersRefuseWrapperThatHidesRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ruled, open := testsite.StartWithRules(t, 1).Leader().Store, testsite.Start(t, 1).Leader().Store
		memory := store.NewMemory(0)
		defer memory.Close()
		cycle := &holder{Records: memory}
		cycle.held = cycle
		for name, c := range map[string]struct {
			store   store.Records
			refused bool
		}{
			"rules":                {holder{memory, ruled}, true},
			"rules, nested":        {embedsRecords{&holder{memory, unwrappable{ruled}}}, true},
			"rules of second node": {holder{open, ruled}, true},
			"no rules":             {holder{memory, open}, false},
			"same node twice":      {holder{ruled, ruled}, false},
			"Unwrap":               {unwrappingHolder{holder{open, ruled}}, false},
			"nil interface":        {holder{memory, nil}, false},
			"nil node":             {holder{memory, (*raftstore.Store)(nil)}, false},
			"cycle":                {cycle, false},
		} {
			for _, err := range startServers(c.store) {
				if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "Unwrap") {
					t.Errorf("%s: got the error %v; want a refusal: %t", name, err, c.refused)
				}
			}
		}
	})
}

type embedsRecords struct{ store.Records }
