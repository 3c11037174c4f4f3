package budget_test

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
)

const mib = 1 << 20

func want(t *testing.T, what string, got, want error) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestAllowance(t *testing.T) {
	p := budget.NewPool(mib)
	want(t, "the whole pool", p.Take(t.Context(), mib), nil)
	l := p.Lease()
	want(t, "the allowance", l.Grow(budget.Allowance), nil)
	want(t, "one more byte", l.Grow(1), budget.ErrBusy)
	want(t, "more than the pool", l.Grow(mib), budget.ErrTooLarge)
	want(t, "an overflowing size", l.Grow(math.MaxInt), budget.ErrTooLarge)
	p.Give(mib)
	want(t, "the rest of the pool", l.Grow(mib-budget.Allowance), nil)
	if n := l.Detach(100); n != 100 || p.Used() != 100 {
		t.Errorf("got %d bytes detached and %d in use, want 100 and 100", n, p.Used())
	}
}

func TestWaitLeavesTimeToReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := budget.NewPool(mib)
		want(t, "first", p.Take(t.Context(), mib), nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		want(t, "second", p.Take(ctx, 1), budget.ErrBusy)
		want(t, "its context", ctx.Err(), nil)
		if p.Waiting() != 0 || p.Used() != mib {
			t.Errorf("got %d waiters and %d bytes in use, want no waiters and 1 MiB", p.Waiting(), p.Used())
		}
	})
}

func TestOldestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := budget.NewPool(64 * mib)
		old, young, small := p.Lease(), p.Lease(), p.Lease()
		want(t, "old", old.Grow(10*mib), nil)
		want(t, "young", young.Grow(10*mib), nil)
		want(t, "old, more", old.Grow(50*mib), budget.ErrBusy)
		done := make(chan error)
		go func() { done <- old.Wait(t.Context()) }()
		synctest.Wait()
		want(t, "young, more", young.Grow(mib), budget.ErrBusy)
		want(t, "small", small.Grow(mib/2), nil)
		young.Release()
		want(t, "wait", <-done, nil)
		want(t, "old, again", old.Grow(60*mib), nil)
	})
}

// TestProgress checks that concurrent requests all finish, although each needs most of the pool and acquires it in
// steps.
func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := budget.NewPool(10 * mib)
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				l := p.Lease()
				defer l.Release()
				for l.Used() < 8*mib {
					if l.Grow(mib) != nil {
						want(t, "wait", l.Wait(t.Context()), nil)
					}
					if p.Used() > p.Limit() {
						t.Errorf("got %d bytes in use, want at most the pool's limit", p.Used())
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		if wg.Wait(); p.Used() != 0 {
			t.Errorf("got %d bytes in use after all releases, want 0", p.Used())
		}
	})
}
