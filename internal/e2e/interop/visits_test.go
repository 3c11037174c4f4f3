package interop

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A visit is what a user does with two instances of a program. A user leaves something at the first, and finds it at
// the second, or does not find it.
type visit struct {
	name       string
	write      func(context.Context) error
	lookup     func(context.Context) (bool, error)
	keysOnly   bool // the store has only keys, which the instances remember
	heavy      bool // a user is a process that needs much time to start: leave is not measured
	concurrent func(context.Context) error
}

// each has all users do something at the same time.
func forEachVisit(t *testing.T, what string, visits []*visit, do func(*visit, context.Context) error) {
	t.Helper()
	t.Run(what, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout) // h2o looks for keys once a minute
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

var errNotFound = errors.New("the other instance does not find it")

// looks returns an error if the user does not find what was left.
func (v *visit) expectFound(ctx context.Context) error {
	found, err := v.lookup(ctx)
	if err == nil && !found {
		err = errNotFound
	}
	return err
}

// leaves leaves something, as often as is needed: a busy machine may be slower than a program's patience.
func (v *visit) writeWithRetry(ctx context.Context) (err error) {
	for ctx.Err() == nil {
		if err = v.write(ctx); err == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return err
}

// goesOn leaves something, and looks for it until it is found. Some servers don't wait for their store: their user may
// be sooner at the second instance than the session.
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

// crowds has many users come at the same time, if that is of interest.
func (v *visit) runConcurrent(ctx context.Context) error {
	if v.concurrent == nil {
		return nil
	}
	return v.concurrent(ctx)
}

// rounds has users leave something, something happen to the store, and users look. Those for whom it does not end as it
// should have another try, because a program that does not wait for its store may have stored too late.
func rounds(t *testing.T, our *testCluster, visits []*visit, happens func(), ends func(*visit, context.Context) error) {
	for range 5 {
		forEachVisit(t, "leave", visits, (*visit).writeWithRetry)
		our.waitForWrites(t)
		happens()
		var mu sync.Mutex
		var again []*visit
		forEachVisit(t, "find", visits, func(v *visit, ctx context.Context) error {
			if err := ends(v, ctx); err != nil {
				t.Logf("%s, at first: %v", v.name, err)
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
		t.Errorf("%s: the same five times", v.name)
	}
}

// survives checks that what was left is found when the leader has been killed. The first to look waits for a new one.
func checkLeaderFailure(t *testing.T, our *testCluster, visits []*visit) {
	rounds(t, our, visits, func() { our.waitForLeader(t).Kill() }, func(v *visit, ctx context.Context) error {
		err := v.expectFound(ctx)
		if err == nil {
			return nil
		}
		t.Logf("%s, while there may be no leader: %v", v.name, err)
		if _, err := procs.Leader(ctx, our.nodes); err != nil {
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

// forgets checks that nobody finds what the store has lost, which shows that it was the store's.
func checkFlush(t *testing.T, our *testCluster, visits []*visit) {
	visits = slices.DeleteFunc(slices.Clone(visits), func(v *visit) bool { return v.keysOnly })
	rounds(t, our, visits, func() { our.flush(t) }, func(v *visit, ctx context.Context) error {
		for {
			found, err := v.lookup(ctx)
			switch {
			case found:
				return errors.New("something else than the store has it")
			case err == nil || ctx.Err() != nil:
				return err
			}
		}
	})
}
