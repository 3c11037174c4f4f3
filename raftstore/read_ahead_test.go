package raftstore_test

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// TestFollowerIsAhead checks that reads stay linearizable when a follower applies an entry before the leader does: the
// leader must not return a session that the follower has already reported as removed.
func TestFollowerIsAhead(t *testing.T) { testutil.Bubble(t, testFollowerIsAhead) }

func testFollowerIsAhead(t *testing.T) {
	gates := make(map[string]*raftstore.Gate)
	for _, name := range []string{"n1", "n2", "n3"} {
		gates[name] = new(raftstore.Gate)
	}
	c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { gates[cfg.Name].Install(cfg) })
	leader := c.Leader()
	follower := c.Others(leader)[0]
	add(t, leader.Store, 1)
	c.Agree()
	before := gates[follower.Config.Name].Applied()
	gate := gates[leader.Config.Name]
	gate.Lock()
	removed := make(chan error, 1)
	go func() { removed <- leader.Remove(ctxFor(t, requestTimeout), id(1)) }()
	for gates[follower.Config.Name].Applied() == before {
		time.Sleep(time.Millisecond)
	}
	there := follower.Have(ctxFor(t, requestTimeout), id(1))
	here := leader.Have(ctxFor(t, requestTimeout), id(1))
	gate.Unlock()
	if there == wire.NotOK && here == nil {
		t.Error("the leader returned a session that a follower had reported as removed")
	}
	if err := <-removed; err != nil {
		t.Error(err)
	}
}
