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

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// connect is a client of a server's, for calls that take no longer than the server's own bound and a bit.
func connect(t *testing.T, s *procs.Server) *client.Client {
	t.Helper()
	c, err := client.New(s.Listen.String(), client.WithTimeout(testutil.Timeout))
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// long is a bound of requests for tests that need an answer, however busy the machine is.
const longTimeout = "60s"

// single starts one node, with a peer port, and waits until it serves.
func startSingle(t *testing.T, ctx context.Context, name string) *procs.Server {
	t.Helper()
	s, err := procs.NewServer(processConfig(t), name)
	testutil.OK(t, err)
	s.Flags(stableFlags("-peer", s.Peer, "-timeout", longTimeout)...)
	startAll(t, []*procs.Server{s})
	waitLeader(t, ctx, s)
	return s
}

// answered has a node asked again while it answers Disconnected: one whose cluster elects a leader may need longer than
// its bound.
func retryDisconnected(ask func() error) error {
	for {
		if err := ask(); !errors.Is(err, wire.Disconnected) {
			return err
		}
	}
}

// addMany adds sessions id0, id1, …, several at a time. Each expires a second after the one before.
func addMany(t *testing.T, ctx context.Context, s *procs.Server, n int, data []byte) {
	t.Helper()
	c := connect(t, s)
	var all errgroup.Group
	all.SetLimit(16)
	for i := range n {
		all.Go(func() error {
			err := retryDisconnected(func() error {
				return c.Add(ctx, fmt.Append(nil, "id", i), data, time.Hour+time.Duration(i)*time.Second)
			})
			if errors.Is(err, wire.MatchingSession) { // of an attempt whose fate was unknown
				return nil
			}
			return err
		})
	}
	testutil.OK(t, all.Wait())
}

// serving waits until the servers that run serve, and gives their leader.
func waitLeader(t *testing.T, ctx context.Context, servers ...*procs.Server) *procs.Server {
	t.Helper()
	leader, err := procs.Leader(ctx, servers)
	testutil.OK(t, err)
	return leader
}

// died waits for a server to end by itself, with a status and a sentence that has a part.
func wantExit(t *testing.T, ctx context.Context, s *procs.Server, status int, part string) {
	t.Helper()
	code, err := s.Wait(ctx)
	if err != nil {
		t.Fatalf("it runs on, where %q was expected: %v", part, err)
	}
	last := s.Log()[strings.LastIndex(s.Log(), "\ndc_server: ")+1:]
	if code != status || !strings.HasPrefix(last, "dc_server: ") || !strings.Contains(last, part) {
		t.Errorf("status %d, and its last words are %q; want %d and %q", code, last, status, part)
	}
	if strings.Contains(s.Log(), "goroutine ") {
		t.Errorf("a stack trace, where %q was expected", part)
	}
}

// A leader that was frozen while others elected another answers from what they have, at once when it goes on.
func TestFrozenLeaderServesNoStaleReads(t *testing.T) {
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
		testutil.OK(t, old.Signal(syscall.SIGSTOP))
		for i := range n {
			err := here.Remove(ctx, id(i))
			for errors.Is(err, wire.Disconnected) { // of unknown fate: the next Remove may find nothing
				err = here.Remove(ctx, id(i))
			}
			if err != nil && !errors.Is(err, wire.NotOK) {
				t.Fatal(err)
			}
			testutil.OK(t, here.Add(ctx, id(i), after, time.Hour))
		}
		// Reads that wait in its socket when it wakes are the first that it answers.
		answers := make(chan error, n)
		for i := range n {
			go func() {
				got, err := there.Get(ctx, id(i))
				if err == nil && !bytes.Equal(got, after) {
					err = fmt.Errorf("the session is %q, and %q was acknowledged", got, after)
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

// A node that is left alone answers everything, with Disconnected, and serves again when it is not alone.
func TestMinorityRespondsAndRecovers(t *testing.T) {
	t.Parallel()
	ctx, servers := startCluster(t, "-timeout", "500ms")
	c := connect(t, servers[0])
	err := retryDisconnected(func() error { return c.Add(ctx, []byte("id"), []byte("hello"), time.Hour) })
	if err != nil && !errors.Is(err, wire.MatchingSession) { // which an Add of unknown fate has left
		t.Fatal(err)
	}
	for _, down := range []bool{true, false} { // the leader is down, or it is left
		leader := waitLeader(t, ctx, servers...)
		left := leader
		if down {
			left = servers[0]
			if left == leader {
				left = servers[1]
			}
		}
		var back *procs.Server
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
				t.Fatalf("a node alone answers %v", err)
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

// A node that is killed while it gives up what it has to join a cluster is one or the other when it is started again:
// alone with all that it had, or a member with what the cluster has.
func TestKillDuringJoin(t *testing.T) {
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
		time.Sleep(time.Duration(r * r * r * float64(100*time.Millisecond))) // any moment will do
		s.Kill()
		<-joined
		testutil.OK(t, s.Start())
		st := waitSettled(t, ctx, s)
		switch {
		case st.Sessions == 1 && st.Leader == s.Name:
			alone++
			s.Kill()
		case st.Sessions == 3: // whichever of the two leads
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

// settled waits until a node has a leader and what that has, and gives its status.
func waitSettled(t *testing.T, ctx context.Context, s *procs.Server) raftstore.Status {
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
