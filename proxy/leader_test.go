package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

// elect has these servers say that one leads them.
func elect(leader *fakeServer, servers ...*fakeServer) {
	for _, f := range servers {
		g := wire.Guide{Self: uint64(f.name[0])}
		if f != leader {
			g.Better = uint64(leader.name[0])
		}
		f.guide.Store(&g)
	}
}

// led runs a test in a world of so many servers, once prepare has said who leads and the proxy has heard of it.
func withLeader(t *testing.T, n int, cfg proxy.Config, prepare func(servers []*fakeServer), test func(t *testing.T, w *testEnv)) {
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

// The proxy asks the leader, and follows when another leads, whether it is busy or not.
func TestFollowsLeader(t *testing.T) {
	for _, pause := range []time.Duration{10 * time.Millisecond, 1500 * time.Millisecond} {
		withLeader(t, 3, proxy.Config{}, lastLeads, func(t *testing.T, w *testEnv) {
			w.wantUsed("c")
			for _, next := range []int{1, 0, 2} {
				elect(w.servers[next], w.servers...)
				for range 1500 * time.Millisecond / pause {
					w.want(wire.NotOK, wire.OpHave, "id")
					time.Sleep(pause)
				}
				w.wantUsed(w.servers[next].name)
			}
			if s := w.Status(); s.Again+s.Refused+s.Unknown > 0 {
				t.Errorf("%+v", s)
			}
		})
	}
}

// The order counts where no leader can be used in the first server's stead.
func TestPreferenceOrderWithoutLeader(t *testing.T) {
	stranger := &fakeServer{name: "z"}
	for name, c := range map[string]struct {
		cfg     proxy.Config
		prepare func([]*fakeServer)
	}{
		"it is to be kept":              {proxy.Config{KeepOrder: true}, lastLeads},
		"the leader is down":            {prepare: func(s []*fakeServer) { lastLeads(s); s[2].stop() }},
		"the first is older":            {prepare: func(s []*fakeServer) { lastLeads(s[1:]) }},
		"others are of another cluster": {prepare: func(s []*fakeServer) { elect(stranger, s[0]); lastLeads(s[1:]) }},
		"the leader does not answer": {prepare: func(s []*fakeServer) {
			lastLeads(s)
			s[2].set(func(wire.Op, []byte) action { return refuse })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, 3, c.cfg, c.prepare, func(t *testing.T, w *testEnv) {
				time.Sleep(time.Minute)
				w.wantUsed("a")
			})
		})
	}
}

// A write under way at a leader that is gone is carried out as soon as there is another: sooner than the proxy
// would give up a silent server.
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
				time.Sleep(election)
				lastLeads(w.servers[:2])
				close(elected)
				(<-write).want(t, nil, election)
				time.Sleep(2 * time.Second)
				w.wantUsed("b")
			})
		})
	}
}

// A leader that is no longer one of the servers is given up like any other.
func TestLeaderRemovedFromServers(t *testing.T) {
	withLeader(t, 3, proxy.Config{}, lastLeads, func(t *testing.T, w *testEnv) {
		testutil.OK(t, w.SetServers([]proxy.Server{w.servers[0].server(), w.servers[1].server()}))
		time.Sleep(time.Second)
		w.wantUsed("a")
		if n := w.servers[2].open.Load(); n > 0 {
			t.Errorf("%d connections to the leader", n)
		}
	})
}
