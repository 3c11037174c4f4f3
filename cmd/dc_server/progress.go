package main

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/distcache/distcache/wire/server"
)

// progressTimeout is how long shutdown waits for the last -progress line to be written.
const progressTimeout = time.Second

// A progressReporter prints the -progress lines in a background goroutine until its stop method is called. Calling stop
// on a nil progressReporter does nothing.
type progressReporter struct {
	log    *slog.Logger
	cancel context.CancelFunc
	done   chan struct{}
}

func startProgress(s *server.Server, stdout io.Writer, every uint64, log *slog.Logger) *progressReporter {
	ctx, cancel := context.WithCancel(context.Background())
	r := &progressReporter{log: log, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		if err := s.ReportProgress(ctx, stdout, every); err != nil {
			log.Warn("stopped printing progress lines", "error", err)
		}
	}()
	return r
}

// stop stops printing progress lines. It waits at most progressTimeout for the last line, because standard output may
// be blocked, for example by a pager.
func (r *progressReporter) stop() {
	if r == nil {
		return
	}
	r.cancel()
	select {
	case <-r.done:
	case <-time.After(progressTimeout):
		r.log.Warn("standard output is blocked; the last progress line was not written")
	}
}
