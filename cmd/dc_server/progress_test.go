package main

import (
	"context"
	"io"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// A blockedWriter is an io.Writer whose Write blocks until the channel named release is closed. It simulates a pipe to
// a pager that is waiting for its user.
type blockedWriter struct{ called, release chan struct{} }

func (s blockedWriter) Write(b []byte) (int, error) {
	s.called <- struct{}{}
	<-s.release
	return len(b), nil
}

func TestStopsWhileOutputIsStuck(t *testing.T) {
	out := blockedWriter{make(chan struct{}, 1), make(chan struct{})}
	t.Cleanup(func() { close(out.release) })
	p := startFunc(t, func(ctx context.Context, _, stderr io.Writer) error {
		return run(ctx, []string{"-memory", "-listen", "IP:127.0.0.1:0", "-progress", "1", "-log-format", "json"}, out,
			stderr)
	})
	wantResponse(t, p.dial(), wire.OpHave, []byte("id"), "\x01")
	<-out.called
	testutil.OK(t, p.Stop())
}
