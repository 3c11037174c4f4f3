package server_test

import (
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

func TestLeasesAndGrantsFollowTheRights(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		s.Limit(0, raftstore.Limit{ProxyCache: true})
		s.Limit(3, raftstore.Limit{ProxyCache: true})
		connect := func(name string) func(wire.Op, []byte) []byte {
			e := s.Direct(name)
			conn := wireclient.NewConn(e.Dial(e.Wire), wireclient.ConnConfig{})
			t.Cleanup(func() { conn.Close() })
			testutil.OK(t, conn.Learn(s.Context()))
			return func(op wire.Op, payload []byte) []byte {
				response, err := conn.Do(s.Context(), op, payload)
				testutil.OK(t, err)
				return response
			}
		}
		poll := lease.Poll{Renew: true}.Append(nil)
		for name, want := range map[string]dblist.Set{"root": dblist.Of(0, 3), "shop": dblist.Of(0), "viewer": 0} {
			if r, _ := lease.ParseRenewal(connect(name)(lease.OpLease, poll)[1:]); r.Databases != want {
				t.Errorf("%s may cache the databases %v, want %v", name, r.Databases.List(), want.List())
			}
		}

		send := connect("root")
		names := []store.Name{{Key: "cached"}, {DB: 1, Key: "ordinary"}, {Key: internalkey.Functions}}
		grants := func(how store.How) []bool {
			response := send(codec.OpRead, remote.EncodeRead(names, how)[codec.OnceOverhead:])
			_, rest, err := remote.DecodeRead(response[1:], len(names))
			testutil.OK(t, err)
			return lease.ParseGrants(rest, len(names)).Granted
		}
		beforePoll := grants(lease.Hold)
		send(lease.OpLease, poll)
		withFlag, withoutFlag := grants(lease.Hold), grants(0)
		if beforePoll != nil || withoutFlag != nil || !slices.Equal(withFlag, []bool{true, false, false}) {
			t.Errorf("got the grants %v before the poll, %v with the flag, and %v without", beforePoll, withFlag,
				withoutFlag)
		}
		if got := wire.ParseStatus(send(lease.OpLease, poll[:8])); got != wire.Corrupt {
			t.Errorf("got %v for a truncated poll, want Corrupt", got)
		}
	})
}
