package main

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/wire"
)

// A slowUser answers "y" after an hour.
type slowUser struct{}

func (slowUser) Read(p []byte) (int, error) {
	time.Sleep(time.Hour)
	return copy(p, "y\n"), nil
}

func TestTimeoutRestartsAfterAQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left time.Duration
		cmd := &command{timeout: time.Minute, run: func(ctx context.Context, c *call) error {
			return c.confirm(ctx, "This deletes keys.", func(ctx context.Context) error {
				deadline, _ := ctx.Deadline()
				left = time.Until(deadline)
				return ctx.Err()
			})
		}}
		opts, _ := newOptions()
		opts.connect = []wire.Address{{}}
		c := &call{options: opts, stderr: io.Discard, promptInput: slowUser{}}
		if err := c.execute(t.Context(), cmd, wire.Address{}); err != nil || left != cmd.timeout {
			t.Errorf("got %v with %v left, want the whole timeout", err, left)
		}
	})
}
