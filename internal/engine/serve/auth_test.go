package serve

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestTimedOutRequestIsExecutingUntilItFinishes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, p := startAndDial(t, "tcp inline", Limits{RequestTimeout: time.Second})
		p.send("do a")
		j := s.next(1)["a"]
		p.want("failed")
		if !j.c.IsExecuting() {
			t.Error("the connection is idle although its request has not finished")
		}
		j.complete("late")
		if j.c.IsExecuting() {
			t.Error("the connection is executing although its request has finished")
		}
	})
}
