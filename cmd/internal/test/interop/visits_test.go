package interop

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A visit is a user scenario for two instances of a program: the user creates some state, such as a session, at the
// first instance, and then looks it up at the second.
type visit struct {
	name   string
	write  func(context.Context) error
	lookup func(context.Context) (bool, error)
	// keysOnly is true if the program keeps only TLS ticket keys in the store. The program also caches those keys, so
	// it keeps working after the store is flushed.
	keysOnly bool
	// heavy is true if each step of the scenario launches a program that is slow to start. The test that measures
	// waiting times then skips the scenario's write.
	heavy      bool
	concurrent func(context.Context) error
}

// forEachVisit runs one subtest, in which it calls the given function concurrently for each user scenario in visits.
// The string argument is the name of the subtest.
func forEachVisit(t *testing.T, what string, visits []*visit, do func(*visit, context.Context) error) {
	t.Helper()
	t.Run(what, func(t *testing.T) {
		// Allow twice the usual timeout, because h2o polls for ticket keys only once per minute.
		ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
		defer cancel()
		var all sync.WaitGroup
		for _, v := range visits {
			all.Go(func() {
				if err := do(v, ctx); err != nil {
					t.Errorf("%s: %v", v.name, err)
				}
			})
		}
		all.Wait()
	})
}

var errNotFound = errors.New("not found at the second instance")

// expectFound returns an error unless the user's state, created at one instance of the program, is found at the other
// instance.
func (v *visit) expectFound(ctx context.Context) error {
	found, err := v.lookup(ctx)
	if err == nil && !found {
		err = errNotFound
	}
	return err
}

// writeWithRetry calls v.write until it succeeds or ctx is done. Retries are needed because programs can time out on a
// busy machine.
func (v *visit) writeWithRetry(ctx context.Context) (err error) {
	for ctx.Err() == nil {
		if err = v.write(ctx); err == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return err
}

// writeAndFind creates a user's state, such as a login, at one instance of the program under test. It then looks for
// that state at the other instance. It retries until the state is found, because some programs store it asynchronously.
func (v *visit) writeAndFind(ctx context.Context) (err error) {
	for ctx.Err() == nil {
		if err = v.writeWithRetry(ctx); err != nil {
			return err
		}
		for range 5 {
			if err = v.expectFound(ctx); err == nil {
				return nil
			}
		}
	}
	return err
}

// runConcurrent runs the user scenario's optional check of concurrent access.
func (v *visit) runConcurrent(ctx context.Context) error {
	if v.concurrent == nil {
		return nil
	}
	return v.concurrent(ctx)
}

// rounds checks that third-party programs keep their users' state through a disturbance of the cluster. For each
// scenario in visits it writes the state. It then causes the disturbance (first callback), and checks each scenario
// (second callback). A failing scenario gets up to five attempts, because a program may store its state too late.
func rounds(t *testing.T, our *testCluster, visits []*visit, happens func(), ends func(*visit, context.Context) error) {
	for range 5 {
		forEachVisit(t, "leave", visits, (*visit).writeWithRetry)
		our.waitForWrites(t)
		happens()
		var mu sync.Mutex
		var again []*visit
		forEachVisit(t, "find", visits, func(v *visit, ctx context.Context) error {
			if err := ends(v, ctx); err != nil {
				t.Logf("%s failed, will retry: %v", v.name, err)
				mu.Lock()
				defer mu.Unlock()
				again = append(again, v)
			}
			return nil
		})
		our.ensureRunning(t)
		if visits = again; len(visits) == 0 {
			return
		}
	}
	for _, v := range visits {
		t.Errorf("%s: failed five times", v.name)
	}
}

// checkLeaderFailure checks that stored state is still found after the leader is killed. The first lookup may have to
// wait for an election.
func checkLeaderFailure(t *testing.T, our *testCluster, visits []*visit) {
	rounds(t, our, visits, func() { our.waitForLeader(t).Kill() }, func(v *visit, ctx context.Context) error {
		err := v.expectFound(ctx)
		if err == nil {
			return nil
		}
		t.Logf("%s, while there may be no leader: %v", v.name, err)
		if _, err := daemons.Leader(ctx, our.nodes); err != nil {
			return err
		}
		for range 10 {
			if err = v.expectFound(ctx); err == nil {
				return nil
			}
		}
		return err
	})
}

// checkFlush checks that no state is found after the cluster is flushed, which proves that the programs really kept
// their state in the cluster.
func checkFlush(t *testing.T, our *testCluster, visits []*visit) {
	visits = slices.DeleteFunc(slices.Clone(visits), func(v *visit) bool { return v.keysOnly })
	rounds(t, our, visits, func() { our.flush(t) }, func(v *visit, ctx context.Context) error {
		for {
			found, err := v.lookup(ctx)
			switch {
			case found:
				return errors.New("found after a flush, so the state is kept outside the store")
			case err == nil || ctx.Err() != nil:
				return err
			}
		}
	})
}
