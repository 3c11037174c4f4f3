package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A stalledPipe calls interrupt when it is used, and then blocks until the test ends.
type stalledPipe struct {
	t         *testing.T
	interrupt func()
}

func (p stalledPipe) Read(b []byte) (int, error) { return p.Write(b) }

func (p stalledPipe) Write([]byte) (int, error) {
	p.interrupt()
	<-p.t.Context().Done()
	return 0, io.ErrClosedPipe
}

func TestInterruptAtQuestion(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, typed := range []string{"", "y"} {
			ctx, cancel := context.WithCancel(t.Context())
			input := io.MultiReader(strings.NewReader(typed), stalledPipe{t, cancel})
			c := &call{untimed: ctx, stderr: io.Discard, promptInput: input}
			if got := errorOutput(t, c.prompt("This deletes keys.")); !strings.Contains(got, "nothing was changed") {
				t.Errorf("after %q: got %s", typed, got)
			}
		}
	})
}

func TestInterruptWithStalledOutput(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, storeNode{withSessions(t, "alpha")})
		for _, line := range []string{"backup -", "list"} {
			ctx, cancel := context.WithCancel(t.Context())
			err := run(ctx, strings.Fields(line), stalledPipe{t, cancel}, io.Discard)
			if got := errorOutput(t, err); !strings.HasPrefix(got, "dc_admin: interrupted\n") {
				t.Errorf("%s: got %s", line, got)
			}
		}
	})
}
