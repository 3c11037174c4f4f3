package hub

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHoldForOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := New(Config{})
		defer h.Close()
		release := h.HoldWrites("blog")
		h.AwaitSubscriptions(time.Now(), "shop") // The bubble would deadlock if this waited.
		var passed atomic.Bool
		go func() {
			h.AwaitSubscriptions(time.Now(), "blog")
			passed.Store(true)
		}()
		if synctest.Wait(); passed.Load() {
			t.Error("a write has overtaken the hold of its own name")
		}
		release()
	})
}
