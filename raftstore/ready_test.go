package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// gatedCluster starts three nodes with ReadLocal, and gives a follower with the gate before its state machine.
func gatedCluster(t *testing.T) (c *testcluster.Cluster, follower *testcluster.Node, gate *raftstore.Gate) {
	t.Helper()
	gates := make(map[string]*raftstore.Gate)
	c = testcluster.Start(t, 3, func(cfg *raftstore.Config) {
		gates[cfg.Name] = new(raftstore.Gate)
		gates[cfg.Name].Install(cfg)
		cfg.Reads = raftstore.ReadLocal
	})
	c.Agree()
	follower = c.Followers()[0]
	testutil.Eventually(t, "nothing is wrong", func() bool { return follower.Status().Reason == "" })
	return c, follower, gates[follower.Config.Name]
}

// behind tells whether a node says everywhere that it lacks log entries.
func checkReportsLag(t *testing.T, n *testcluster.Node) error {
	t.Helper()
	if err := n.Ready(); !errors.Is(err, store.ErrBehind) {
		return fmt.Errorf("ready: %w", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := n.CheckReady(ctx); !errors.Is(err, store.ErrBehind) && !errors.Is(err, store.ErrDown) {
		return fmt.Errorf("asked whether it is ready: %w", err)
	}
	s := n.Status()
	if s.Lag == 0 || !strings.Contains(s.Reason, "catching up") {
		return fmt.Errorf("it lags by %d, because %q", s.Lag, s.Reason)
	}
	members, err := n.Members(t.Context())
	for _, m := range members {
		if m.Name == s.Node && (m.Lag == 0 || !strings.Contains(m.Reason, "catching up")) {
			err = fmt.Errorf("the members' list has a lag of %d, because %q", m.Lag, m.Reason)
		}
	}
	return err
}

// A node that was away is ready when it has what it missed, and not before. Until then the leader answers its reads.
func TestReadyWhenCaughtUp(t *testing.T) { testutil.Bubble(t, testReadyWhenCaughtUp) }

func testReadyWhenCaughtUp(t *testing.T) {
	c, away, gate := gatedCluster(t)
	away.Stop()
	add(t, c.Leader().Store, 1)
	gate.Lock()
	away.Start()
	testcluster.Eventually(t, func() error { return checkReportsLag(t, away) })
	wantSession(t, away.Store, 1)
	gate.Unlock()
	testutil.OK(t, away.CheckReady(ctxFor(t, requestTimeout)))
	testutil.OK(t, away.Ready())
	if s := away.Status(); s.Lag != 0 || s.Reason != "" {
		t.Errorf("it lags by %d, because %q", s.Lag, s.Reason)
	}
	c.Leader().Isolate()
	wantSession(t, away.Store, 1)
}

// A follower that does not apply what its leader sends is not ready any more. If nobody can answer for it either, it
// does not say that there is no such session.
func TestNotReadyWhileItAppliesNothing(t *testing.T) {
	testutil.Bubble(t, testNotReadyWhileItAppliesNothing)
}

func testNotReadyWhileItAppliesNothing(t *testing.T) {
	c, stuck, gate := gatedCluster(t)
	testutil.OK(t, stuck.CheckReady(ctxFor(t, requestTimeout)))
	gate.Lock()
	add(t, c.Leader().Store, 1)
	testcluster.Eventually(t, func() error { return checkReportsLag(t, stuck) })
	wantSession(t, stuck.Store, 1)
	stuck.Isolate()
	testcluster.Eventually(t, func() error {
		if err := stuck.Ready(); !errors.Is(err, store.ErrDown) {
			return fmt.Errorf("without the others: %w", err)
		}
		return nil
	})
	if err := stuck.Have(ctxFor(t, requestTimeout), id(1)); err != wire.Disconnected {
		t.Errorf("have: %v", err)
	}
	stuck.Heal()
	gate.Unlock()
	testcluster.Eventually(t, stuck.Ready)
}

// A leader that nobody follows any more is not ready, and its followers are when they have elected another.
func TestNotReadyWithoutAMajority(t *testing.T) { testutil.Bubble(t, testNotReadyWithoutAMajority) }

func testNotReadyWithoutAMajority(t *testing.T) {
	c := testcluster.Start(t, 3)
	old := c.Leader()
	testutil.OK(t, old.CheckReady(ctxFor(t, requestTimeout)))
	others := c.Others(old)
	old.Isolate()
	testcluster.Eventually(t, func() error {
		if err := old.Ready(); !errors.Is(err, store.ErrDown) {
			return fmt.Errorf("alone: %w", err)
		}
		return nil
	})
	for _, n := range others {
		testutil.OK(t, n.CheckReady(ctxFor(t, requestTimeout)))
	}
	old.Heal()
	testutil.OK(t, old.CheckReady(ctxFor(t, requestTimeout)))
}

// What a new node says while it begins is a whole sentence, and nothing holds it up once it serves.
func TestReasonOfANewNode(t *testing.T) { testutil.Bubble(t, testReasonOfANewNode) }

func testReasonOfANewNode(t *testing.T) {
	for range 10 {
		s, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1"})
		testutil.OK(t, err)
		defer s.Close()
		testutil.Eventually(t, "the node leads", func() bool {
			st := s.Status()
			if strings.HasSuffix(st.Reason, ": ") {
				t.Errorf("%s, because %q", st.Role, st.Reason)
			}
			return st.Role == raftstore.RoleLeader && s.Add(t.Context(), []byte("id"), []byte("data"), time.Hour) == nil
		})
		testutil.Until(t, func() error { // it may have looked right before it led
			if st := s.Status(); st.Reason != "" {
				return fmt.Errorf("a node that serves: %q", st.Reason)
			}
			return nil
		})
	}
}
