package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// requestTimeout is the generous timeout for a request that the test expects to complete.
const requestTimeout = time.Minute

func ctxFor(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// runConcurrently calls f(0) to f(n-1) concurrently and waits for all calls. Concurrent requests share log entries and
// quorum checks, which keeps tests fast on a busy machine.
func runConcurrently(n int, f func(i int)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

func id(i int) []byte { return []byte(fmt.Sprintf("session-%06d", i)) }

func data(i int) []byte { return []byte(fmt.Sprintf("data of %d", i)) }

// add stores test session i through s, and fails the test on an error.
func add(t testing.TB, s *raftstore.Store, i int) {
	t.Helper()
	if err := s.Add(ctxFor(t, requestTimeout), id(i), data(i), time.Hour); err != nil {
		t.Fatalf("add %d: %v", i, err)
	}
}

// wantSession checks that s returns the correct data for test session i.
func wantSession(t testing.TB, s *raftstore.Store, i int) {
	t.Helper()
	got, err := s.Get(ctxFor(t, requestTimeout), id(i))
	if err != nil || string(got) != string(data(i)) {
		t.Fatalf("get %d: %d bytes, %v", i, len(got), err)
	}
}

func wantNoSession(t testing.TB, s *raftstore.Store, i int) {
	t.Helper()
	if _, err := s.Get(ctxFor(t, requestTimeout), id(i)); err != wire.NotOK {
		t.Fatalf("get %d: %v, want NotOK", i, err)
	}
}

func TestSingleNode(t *testing.T) { testutil.Bubble(t, testSingleNode) }

func testSingleNode(t *testing.T) {
	c := testcluster.New(t)
	n := c.Add("one", func(*raftstore.Config) {})
	n.Start()
	add(t, n.Store, 1)
	add(t, n.Store, 2)
	wantSession(t, n.Store, 1)
	if err := n.Add(ctxFor(t, requestTimeout), id(1), []byte("other"),
		time.Hour); !errors.Is(err, wire.MatchingSession) {
		t.Fatalf("second add: %v", err)
	}
	testutil.OK(t, n.Remove(ctxFor(t, requestTimeout), id(2)))
	if err := n.Remove(ctxFor(t, requestTimeout), id(2)); err != wire.NotOK {
		t.Fatal(err)
	}
	n.Restart()
	wantSession(t, n.Store, 1)
	wantNoSession(t, n.Store, 2)
	testutil.OK(t, n.Have(ctxFor(t, requestTimeout), id(1)))
}

func TestStaticCluster(t *testing.T) { testutil.Bubble(t, testStaticCluster) }

func testStaticCluster(t *testing.T) {
	c := testcluster.Start(t, 3)
	i := 0
	for _, n := range c.Running() {
		for range 5 {
			add(t, n.Store, i)
			for _, m := range c.Running() {
				wantSession(t, m.Store, i)
			}
			i++
		}
	}
	c.Agree()
	c.Stop()
	c.Start()
	c.Leader()
	for j := range i {
		wantSession(t, c.Followers()[0].Store, j)
	}
}

func TestGrowByJoin(t *testing.T) { testutil.Bubble(t, testGrowByJoin) }

func testGrowByJoin(t *testing.T) {
	c := testcluster.New(t)
	a1 := testcluster.FreeAddress(t)
	n1 := c.Add("n1", func(cfg *raftstore.Config) { cfg.Peer = a1 })
	n1.Start()
	for i := range 100 {
		add(t, n1.Store, i)
	}
	for _, name := range []string{"n2", "n3"} {
		n := c.Add(name, func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{a1}
		})
		n.Start()
	}
	n1.Voters("n1", "n2", "n3")
	c.Agree()
	leader := c.Leader()
	leader.Stop()
	c.Leader()
	for i := range 100 {
		wantSession(t, c.Running()[i%2].Store, i)
	}
}
