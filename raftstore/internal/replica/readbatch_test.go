package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// fakeVoters responds to the leader's term requests with a scripted function for each voter.
type fakeVoters struct {
	respond map[string]func(ctx context.Context) (uint64, error)
	asked   atomic.Int32
}

func (v *fakeVoters) term(ctx context.Context, to peernet.Peer) (uint64, error) {
	v.asked.Add(1)
	f := v.respond[to.ID.Name()]
	if f == nil {
		return 0, fmt.Errorf("%s was asked, which does not vote", to.ID)
	}
	return f(ctx)
}

// start is a fake PeerCalls.Term, which asks a voter for its Raft term. Like the real implementation, it responds
// asynchronously.
func (v *fakeVoters) start(ctx context.Context, to peernet.Peer, answered func(uint64, error)) (forget func()) {
	go func() { answered(v.term(ctx, to)) }()
	return func() {}
}

func startLeaderWithVoters(t *testing.T, others ...func(ctx context.Context) (uint64, error)) (*fakeVoters, *Replica) {
	v := &fakeVoters{respond: map[string]func(ctx context.Context) (uint64, error){"n2": others[0], "n3": others[1]}}
	return v, startLeader(t, v.start)
}

func TestQuorumCheck(t *testing.T) {
	t.Parallel()
	term := func(delta uint64) func(context.Context) (uint64, error) {
		return func(context.Context) (uint64, error) { return delta, nil }
	}
	down := func(context.Context) (uint64, error) { return 0, errors.New("down") }
	hangs := func(ctx context.Context) (uint64, error) { <-ctx.Done(); return 0, ctx.Err() }
	const same, later, earlier = 1000, 1001, 999
	for name, c := range map[string]struct {
		a, b func(context.Context) (uint64, error)
		want error
	}{
		"all agree":            {term(same), term(same), nil},
		"one is down":          {term(same), down, nil},
		"one hangs":            {hangs, term(same), nil},
		"one has gone on":      {term(later), term(same), nil},
		"both have gone on":    {term(later), term(later), batch.ErrRetry},
		"one on, one down":     {down, term(later), batch.ErrRetry},
		"one behind, one down": {term(earlier), down, batch.ErrRetry},
		"both are down":        {down, down, batch.ErrRetry},
		"one down, one hangs":  {down, hangs, batch.ErrRetry},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			var now atomic.Uint64
			relative := func(f func(context.Context) (uint64, error)) func(context.Context) (uint64, error) {
				return func(ctx context.Context) (uint64, error) {
					said, err := f(ctx)
					return now.Load() + said - same, err
				}
			}
			_, n := startLeaderWithVoters(t, relative(c.a), relative(c.b))
			now.Store(n.Serving.Load())
			if err := n.ConfirmLeadership(context.Background()); err != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

// TestReadWaitsForTheNextRound checks that a read does not use a quorum check that was already in flight when the read
// arrived, and that waiting reads share the next check.
func TestReadWaitsForTheNextRound(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var now atomic.Uint64
		questions, answers := make(chan struct{}, 100), make(chan struct{})
		other := func(ctx context.Context) (uint64, error) {
			questions <- struct{}{}
			select {
			case <-answers:
				return now.Load(), nil
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		}
		v, n := startLeaderWithVoters(t, other, other)
		now.Store(n.Serving.Load())
		first, second := make(chan error, 1), make(chan error, 5)
		go func() { first <- n.ConfirmLeadership(context.Background()) }()
		<-questions
		<-questions
		for range cap(second) {
			go func() { second <- n.ConfirmLeadership(context.Background()) }()
		}
		synctest.Wait()
		answers <- struct{}{}
		testutil.OK(t, <-first)
		<-questions
		<-questions
		synctest.Wait()
		if len(second) != 0 {
			t.Error("a read used a quorum check that began before the read arrived")
		}
		answers <- struct{}{}
		for range cap(second) {
			testutil.OK(t, <-second)
		}
		if asked := v.asked.Load(); asked != 4 {
			t.Errorf("got %d term requests, want 4 for two rounds with two followers", asked)
		}
	})
}

// TestDeposedDuringRound checks that a leader that is deposed during a quorum check does not serve the read, even if
// the check succeeds.
func TestDeposedDuringRound(t *testing.T) { testutil.Bubble(t, testDeposedDuringRound) }

func testDeposedDuringRound(t *testing.T) {
	var now uint64
	var n *Replica
	other := func(context.Context) (uint64, error) {
		n.Serving.Store(now + 1) // n still leads in Raft, so it would replace a lower term and serve again.
		return now, nil
	}
	_, n = startLeaderWithVoters(t, other, other)
	now = n.Serving.Load()
	if err := n.ConfirmLeadership(context.Background()); err != batch.ErrRetry {
		t.Errorf("got %v, want ErrRetry", err)
	}
	if err := n.ConfirmLeadership(context.Background()); err != batch.ErrRetry {
		t.Errorf("second read: got %v, want ErrRetry", err)
	}
}

func TestQuorumCheckCancellation(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		asked := make(chan struct{}, 10)
		hangs := func(ctx context.Context) (uint64, error) {
			asked <- struct{}{}
			<-ctx.Done()
			return 0, ctx.Err()
		}
		_, n := startLeaderWithVoters(t, hangs, hangs)
		ctx, cancel := context.WithCancel(context.Background())
		gaveUp, waits := make(chan error, 1), make(chan error, 1)
		go func() { gaveUp <- n.ConfirmLeadership(ctx) }()
		<-asked
		go func() { waits <- n.ConfirmLeadership(context.Background()) }()
		cancel()
		if err := <-gaveUp; err != context.Canceled {
			t.Errorf("canceled read: got %v, want context.Canceled", err)
		}
		n.Halt()
		n.reads.close()
		if err := <-waits; err != batch.ErrRetry {
			t.Errorf("waiting read: got %v, want ErrRetry", err)
		}
		if err := n.ConfirmLeadership(context.Background()); err != batch.ErrRetry {
			t.Errorf("read after Halt: got %v, want ErrRetry", err)
		}
		n.reads.close()
	})
}

// TestReadIndexNeedsQuorum checks that a leader that cannot reach a quorum gives out no read index.
func TestReadIndexNeedsQuorum(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		down := func(context.Context) (uint64, error) { return 0, errors.New("down") }
		_, n := startLeaderWithVoters(t, down, down)
		if _, err := n.ReadIndex(context.Background()); err != batch.ErrRetry {
			t.Errorf("a leader without a majority: %v", err)
		}
	})
}
