package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// connect returns a client for s with a generous request timeout. The client is closed when the test ends.
func connect(t *testing.T, s *daemons.Server) *client.Client {
	t.Helper()
	c, err := client.New(s.Listen.String(), client.WithTimeout(testutil.Timeout))
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// longTimeout is a value for -timeout that lets requests complete even on a very busy machine.
const longTimeout = "60s"

// startSingle starts a standalone node with a peer port, and waits until it has become the leader.
func startSingle(t *testing.T, ctx context.Context, name string) *daemons.Server {
	t.Helper()
	s, err := daemons.NewServer(processConfig(t), name)
	testutil.OK(t, err)
	// A new node waits for one heartbeat timeout before it starts a cluster, so its first start uses the default.
	s.Flags("-peer", s.Peer)
	startAll(t, daemons.Cluster{s})
	waitLeader(t, ctx, s)
	testutil.OK(t, s.Stop())
	s.Flags(stableFlags("-peer", s.Peer, "-timeout", longTimeout)...)
	testutil.OK(t, s.Start())
	waitLeader(t, ctx, s)
	return s
}

// retryDisconnected calls the given function until its result is not wire.Disconnected. A node returns Disconnected
// when a leader election takes longer than the request timeout.
func retryDisconnected(ask func() error) error {
	for {
		if err := ask(); !errors.Is(err, wire.Disconnected) {
			return err
		}
	}
}

// addMany concurrently adds n sessions with the IDs id0, id1, and so on. Their TTLs are spread over a day, so that
// the sessions expire in the order of their IDs even if a request is delayed.
func addMany(t *testing.T, ctx context.Context, s *daemons.Server, n int, data []byte) {
	t.Helper()
	c := connect(t, s)
	var all errgroup.Group
	all.SetLimit(16)
	step := 24 * time.Hour / time.Duration(n)
	for i := range n {
		all.Go(func() error {
			err := retryDisconnected(func() error {
				return c.Add(ctx, fmt.Append(nil, "id", i), data, time.Hour+time.Duration(i)*step)
			})
			// The session already exists, so an earlier attempt stored it even though that attempt returned an error.
			if errors.Is(err, wire.MatchingSession) {
				return nil
			}
			return err
		})
	}
	testutil.OK(t, all.Wait())
}

// waitLeader waits until all running servers know a leader, and returns the leader.
func waitLeader(t *testing.T, ctx context.Context, servers ...*daemons.Server) *daemons.Server {
	t.Helper()
	leader, err := daemons.Leader(ctx, servers)
	testutil.OK(t, err)
	return leader
}

// wantExit waits for the server s to exit by itself. It checks that s exits with the given status, that its final error
// message contains the given text, and that it printed no stack trace.
func wantExit(t *testing.T, ctx context.Context, s *daemons.Server, status int, part string) {
	t.Helper()
	code, err := s.Wait(ctx)
	if err != nil {
		t.Fatalf("the server is still running, want an exit with %q: %v", part, err)
	}
	last := s.Log()[strings.LastIndex(s.Log(), "\ndc_server: ")+1:]
	if code != status || !strings.HasPrefix(last, "dc_server: ") || !strings.Contains(last, part) {
		t.Errorf("got status %d and message %q; want %d and %q", code, last, status, part)
	}
	if strings.Contains(s.Log(), "goroutine ") {
		t.Errorf("got a stack trace, want %q", part)
	}
}

// TestFrozenLeaderServesNoStaleReads freezes the leader with SIGSTOP while the other nodes elect a new leader and
// overwrite sessions. It checks that the old leader returns the new values as soon as it resumes.
func TestFrozenLeaderServesNoStaleReads(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startCluster(t, "-timeout", longTimeout)
	const n = 20
	id := func(i int) []byte { return fmt.Append(nil, "id", i) }
	for round := range 2 {
		old := waitLeader(t, ctx, servers...)
		other := servers[0]
		if other == old {
			other = servers[1]
		}
		before, after := fmt.Append(nil, "before", round), fmt.Append(nil, "after!", round)
		there, here := connect(t, old), connect(t, other)
		for i := range n {
			testutil.OK(t, there.Add(ctx, id(i), before, time.Hour))
		}
		testutil.OK(t, old.Freeze())
		for i := range n {
			err := here.Remove(ctx, id(i))
			// A Disconnected error leaves it unknown whether the session was removed, so retry. The retry returns NotOK
			// if the first attempt did remove it.
			for errors.Is(err, wire.Disconnected) {
				err = here.Remove(ctx, id(i))
			}
			if err != nil && !errors.Is(err, wire.NotOK) {
				t.Fatal(err)
			}
			testutil.OK(t, here.Add(ctx, id(i), after, time.Hour))
		}
		// Queue reads in the frozen leader's socket, so that they are the first requests that it handles on resuming.
		answers := make(chan error, n)
		for i := range n {
			go func() {
				got, err := there.Get(ctx, id(i))
				if err == nil && !bytes.Equal(got, after) {
					err = fmt.Errorf("stale read: got %q, want %q", got, after)
				}
				answers <- err
			}()
		}
		testutil.OK(t, old.Signal(syscall.SIGCONT))
		for range n {
			if err := <-answers; err != nil {
				t.Error(err)
			}
		}
		waitLeader(t, ctx, servers...)
		for i := range n {
			testutil.OK(t, here.Remove(ctx, id(i)))
		}
	}
}

// TestMinorityRespondsAndRecovers checks that a node without a quorum responds to every request with Disconnected, and
// serves again once the quorum is restored.
func TestMinorityRespondsAndRecovers(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startCluster(t, "-timeout", "500ms")
	c := connect(t, servers[0])
	err := retryDisconnected(func() error { return c.Add(ctx, []byte("id"), []byte("hello"), time.Hour) })
	if err != nil && !errors.Is(err, wire.MatchingSession) { // an earlier attempt may have succeeded despite its error
		t.Fatal(err)
	}
	// Kill two of the three nodes, twice. The first time, the surviving node is a follower. The second time, it is the
	// leader.
	for _, down := range []bool{true, false} {
		leader := waitLeader(t, ctx, servers...)
		left := leader
		if down {
			left = servers[0]
			if left == leader {
				left = servers[1]
			}
		}
		var back *daemons.Server
		for _, s := range servers {
			if s != left {
				s.Kill()
				back = s
			}
		}
		c := connect(t, left)
		answers := make(chan error, 200)
		for i := range cap(answers) {
			go func() {
				var err error
				switch i % 4 {
				case 0:
					err = c.Add(ctx, fmt.Append(nil, "new", down, i), []byte("hello"), time.Hour)
				case 1:
					_, err = c.Get(ctx, []byte("id"))
				case 2:
					err = c.Have(ctx, []byte("id"))
				case 3:
					err = c.Remove(ctx, []byte("no such id"))
				}
				answers <- err
			}()
		}
		for range cap(answers) {
			if err := <-answers; !errors.Is(err, wire.Disconnected) {
				t.Fatalf("a node without a quorum returned %v, want Disconnected", err)
			}
		}
		testutil.OK(t, back.Start())
		waitLeader(t, ctx, left, back)
		var got []byte
		err := retryDisconnected(func() (err error) {
			got, err = c.Get(ctx, []byte("id"))
			return err
		})
		if err != nil || string(got) != "hello" {
			t.Fatalf("with a majority again: %q, %v", got, err)
		}
		for _, s := range servers {
			if !s.Running() {
				testutil.OK(t, s.Start())
			}
		}
	}
}

// TestKillDuringJoin kills a standalone node while it is discarding its data to join a cluster. It checks that after a
// restart the node is either standalone with all its old data, or a member with the cluster's data.
func TestKillDuringJoin(t *testing.T) {
	testutil.LargeButRaced(t)
	t.Parallel()
	ctx := testContext(t)
	first := startSingle(t, ctx, "n1")
	for i := range 3 {
		testutil.OK(t, connect(t, first).Add(ctx, fmt.Append(nil, "theirs", i), []byte("hello"), time.Hour))
	}
	alone, member := 0, 0
	for round := range 5 {
		s := startSingle(t, ctx, fmt.Sprintf("joiner%d", round))
		testutil.OK(t, connect(t, s).Add(ctx, []byte("own"), []byte("hello"), time.Hour))
		joined := make(chan error, 1)
		go func() {
			a := s.Admin()
			defer a.Close()
			joined <- a.Join(ctx, []string{first.Peer}, true)
		}()
		r := rand.Float64()
		time.Sleep(time.Duration(r * r * r * float64(100*time.Millisecond))) // kill at a random point of the join
		s.Kill()
		<-joined
		testutil.OK(t, s.Start())
		st := waitSettled(t, ctx, s)
		switch {
		case st.Sessions == 1 && st.Leader == s.Name:
			alone++
			s.Kill()
		case st.Sessions == 3: // The join took effect: the node has the cluster's three sessions.
			member++
			a := s.Admin()
			testutil.OK(t, a.Leave(ctx))
			a.Close()
		default:
			t.Fatalf("round %d: neither alone nor a member: %+v", round, st)
		}
		waitLeader(t, ctx, first)
	}
	t.Logf("%d times alone, %d times a member", alone, member)
}

// waitSettled waits until s is a voter, knows the leader and has caught up with it. It returns the status of s.
func waitSettled(t *testing.T, ctx context.Context, s *daemons.Server) raftstore.Status {
	t.Helper()
	c := connect(t, s)
	var st raftstore.Status
	testutil.Until(t, func() (err error) {
		st, err = s.Status(ctx)
		if err == nil && st.Leader != "" && st.Voter {
			if err = c.Have(ctx, []byte("own")); !errors.Is(err, wire.Disconnected) {
				st, err = s.Status(ctx)
			}
		}
		if err == nil && (st.Leader == "" || !st.Voter || st.Role == raftstore.RoleJoining) {
			err = fmt.Errorf("not settled: %+v", st)
		}
		return err
	})
	return st
}
