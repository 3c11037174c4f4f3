package main

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestProgressLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out testutil.Buffer
		var requests atomic.Uint64
		r := newProgressReporter(3, slog.New(slog.DiscardHandler))
		r.stop() // as after a failed startup
		r.start(&out, func() (uint64, int) { return requests.Load(), 10 - int(requests.Load()) })
		defer r.stop()
		want := ""
		for _, step := range []struct {
			responses int
			pause     time.Duration
			line      string
		}{
			{responses: 2},
			{responses: 1, line: "operations 3 (+3), sessions 7 (+7)\n"},
			{responses: 1, pause: time.Second, line: "operations 4 (+1), sessions 6 (-1)\n"},
			{pause: time.Minute},
		} {
			for range step.responses {
				requests.Add(1)
				r.countResponse()
			}
			synctest.Sleep(step.pause)
			if want += step.line; out.String() != want {
				t.Fatalf("got %q, want %q", out.String(), want)
			}
		}
	})
}

// A blockedWriter is an io.Writer whose Write blocks until the channel named release is closed. It simulates a pipe to
// a pager that is waiting for its user.
type blockedWriter struct{ called, release chan struct{} }

func (s blockedWriter) Write(b []byte) (int, error) {
	s.called <- struct{}{}
	<-s.release
	return len(b), nil
}

func TestStopsWhileOutputIsStuck(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		out := blockedWriter{make(chan struct{}, 1), make(chan struct{})}
		t.Cleanup(func() { close(out.release) })
		p := startFunc(t, func(ctx context.Context, _, stderr io.Writer) error {
			return run(ctx, []string{"-memory", "-listen", "IP:127.0.0.1:0", "-progress", "1", "-log-format", "json"},
				out, stderr)
		})
		wantResponse(t, p.dial(), wire.OpHave, []byte("id"), "\x01")
		<-out.called
		testutil.OK(t, p.Stop())
	})
}
