package main

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/distcache/distcache/wire/server"
)

// progressTimeout is how long stop waits for the last progress line to be written.
const progressTimeout = time.Second

// A reporter writes progress lines until stop. A nil reporter writes none.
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
			log.Warn("no more progress lines", "error", err)
		}
	}()
	return r
}

// stop ends the progress lines. It does not wait for ever: the output may be stuck, as a pager's is.
func (r *progressReporter) stop() {
	if r == nil {
		return
	}
	r.cancel()
	select {
	case <-r.done:
	case <-time.After(progressTimeout):
		r.log.Warn("standard output is stuck: the last progress line was not written")
	}
}
