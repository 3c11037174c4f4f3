package tick

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ at, period, want time.Duration }{
		{0, time.Second, time.Second},
		{300 * ms, time.Second, 700 * ms},
		{300 * ms, 200 * ms, 100 * ms},
		{999 * ms, time.Second, 1001 * ms},
		{300 * ms, 0, 0},
		{300 * ms, math.MaxInt64, math.MaxInt64},
	} {
		if got := delayAt(time.Unix(1_800_000_000, int64(c.at)), c.period); got != c.want {
			t.Errorf("period %v at %v: got %v, want %v", c.period, c.at, got, c.want)
		}
	}
}

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fast, slow = 100 * time.Millisecond, time.Second
		activity, began := NewSignal(), time.Now()
		b := NewBackoff(fast, slow, activity)
		defer b.Stop()
		wantTick := func(at time.Duration, done bool) {
			t.Helper()
			for {
				select {
				case <-b.Activity():
					b.Resume()
				case <-b.C():
					if got := time.Since(began); got != at {
						t.Fatalf("tick at %v, want %v", got, at)
					}
					b.Next(done)
					return
				}
			}
		}
		wantTick(fast, false)
		activity.Notify()
		wantTick(2*fast, true) // The activity keeps the Backoff fast, although the task is done.
		wantTick(3*fast, true)
		wantTick(slow, true)
		time.AfterFunc(fast/2, activity.Notify)
		wantTick(slow+fast/2+fast, true)
		wantTick(2*slow, false)
		wantTick(2*slow+fast, false)
	})
}
