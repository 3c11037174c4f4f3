package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestUntil checks that Until returns true at the timeout or when the channel is closed, and false when the context
// expires first.
func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		news := make(chan struct{})
		time.AfterFunc(time.Second, func() { close(news) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		for _, c := range []struct {
			news  chan struct{}
			most  time.Duration
			again bool
			ends  time.Duration // ends is when Until should return, measured from the start of the test.
		}{
			{news, time.Hour, true, time.Second},
			{nil, time.Second, true, 2 * time.Second},
			{nil, time.Hour, false, time.Minute},
		} {
			if again := Until(ctx, c.news, c.most); again != c.again || time.Since(began) != c.ends {
				t.Errorf("%+v: %v after %v", c, again, time.Since(began))
			}
		}
	})
}

// TestTicks checks that Ticks pauses before each tick and stops when its context is done.
func TestTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		began, ticks := time.Now(), 0
		for range Ticks(ctx, time.Second) {
			if ticks++; time.Since(began) != time.Duration(ticks)*time.Second {
				t.Errorf("tick %d after %v", ticks, time.Since(began))
			}
		}
		if ticks != 3 {
			t.Errorf("%d ticks", ticks)
		}
	})
}
