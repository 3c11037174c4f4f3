package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// elect makes each of the given fake servers report leader as the cluster's leader.
func elect(leader *fakeServer, servers ...*fakeServer) {
	for _, f := range servers {
		g := codec.Guide{Self: uint64(f.name[0])}
		if f != leader {
			g.Better = uint64(leader.name[0])
		}
		f.guide.Store(&g)
	}
}

// withLeader runs the function test on a fake clock, with a proxy and n fake servers. The function prepare runs first,
// and sets which server each fake server reports as the leader. The test starts after the proxy has received these
// reports.
func withLeader(t *testing.T, n int, cfg proxy.Config, prepare func(servers []*fakeServer),
	test func(t *testing.T, w *testEnv)) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, n)
		prepare(w.servers)
		w.open(cfg)
		w.Settle(t.Context())
		synctest.Wait()
		test(t, w)
	})
}

func lastLeads(servers []*fakeServer) { elect(servers[len(servers)-1], servers...) }

// TestFollowsLeader checks that the proxy uses the leader and follows leader changes, both under load and when nearly
// idle.
func TestFollowsLeader(t *testing.T) {
	for _, pause := range []time.Duration{10 * time.Millisecond, 1500 * time.Millisecond} {
		withLeader(t, 3, proxy.Config{}, lastLeads, func(t *testing.T, w *testEnv) {
			w.wantUsed("c")
			for _, next := range []int{1, 0, 2} {
				elect(w.servers[next], w.servers...)
				for range 1500 * time.Millisecond / pause {
					w.want(wire.NotOK, wire.OpHave, "id")
					synctest.Sleep(pause)
				}
				w.wantUsed(w.servers[next].name)
			}
			if s := w.Status(); s.Again+s.Refused+s.Unknown > 0 {
				t.Errorf("unexpected statistics: %+v", s)
			}
		})
	}
}

// TestPreferenceOrderWithoutLeader checks the cases in which the proxy stays with its first server instead of switching
// to the cluster's leader. Examples are that Config.KeepOrder is set, or that the leader is down.
func TestPreferenceOrderWithoutLeader(t *testing.T) {
	stranger := &fakeServer{name: "z"}
	for name, c := range map[string]struct {
		cfg     proxy.Config
		prepare func([]*fakeServer)
	}{
		"KeepOrder is set":              {proxy.Config{KeepOrder: true}, lastLeads},
		"the leader is down":            {prepare: func(s []*fakeServer) { lastLeads(s); s[2].stop() }},
		"first server gives no hint":    {prepare: func(s []*fakeServer) { lastLeads(s[1:]) }},
		"others are in another cluster": {prepare: func(s []*fakeServer) { elect(stranger, s[0]); lastLeads(s[1:]) }},
		"the leader rejects requests": {prepare: func(s []*fakeServer) {
			lastLeads(s)
			s[2].set(func(wire.Op, []byte) action { return refuse })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, 3, c.cfg, c.prepare, func(t *testing.T, w *testEnv) {
				synctest.Sleep(time.Minute)
				w.wantUsed("a")
			})
		})
	}
}

// TestLeaderIsGone checks that a write in flight on a killed or frozen leader completes as soon as a new leader is
// elected. The proxy must not first wait for the old leader to time out.
func TestLeaderIsGone(t *testing.T) {
	const election = 700 * time.Millisecond
	for name, end := range map[string]func(*fakeServer){"killed": (*fakeServer).stop, "frozen": (*fakeServer).freeze} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, 3, proxy.Config{}, lastLeads, func(t *testing.T, w *testEnv) {
				elected := make(chan struct{})
				for _, f := range w.servers[:2] {
					f.set(func(wire.Op, []byte) action { <-elected; return serve })
				}
				end(w.servers[2])
				write := w.begin(wire.OpAdd, "id")
				synctest.Sleep(election)
				lastLeads(w.servers[:2])
				close(elected)
				(<-write).want(t, nil, election)
				synctest.Sleep(2 * time.Second)
				w.wantUsed("b")
			})
		})
	}
}

// TestLeaderRemovedFromServers checks that the proxy disconnects from the leader when SetServers removes it.
func TestLeaderRemovedFromServers(t *testing.T) {
	withLeader(t, 3, proxy.Config{}, lastLeads, func(t *testing.T, w *testEnv) {
		testutil.OK(t, w.SetServers([]proxy.Server{w.servers[0].server(), w.servers[1].server()}))
		synctest.Sleep(time.Second)
		w.wantUsed("a")
		if n := w.servers[2].open.Load(); n > 0 {
			t.Errorf("%d open connections to the removed leader, want 0", n)
		}
	})
}
