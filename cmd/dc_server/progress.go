package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"
)

// progressTimeout is how long shutdown waits for the last -progress line to be written.
const progressTimeout = time.Second

// A progressReporter prints the -progress lines: the number of requests served and the number of sessions stored. It
// prints a line after every N responses, or one per second if requests arrive more slowly, and nothing while the server
// is idle.
type progressReporter struct {
	every     uint64 // N, which is not 0
	log       *slog.Logger
	responses atomic.Uint64
	wake      chan struct{} // signaled whenever responses reaches a multiple of every

	cancel context.CancelFunc // nil before start
	done   chan struct{}
}

func newProgressReporter(every uint64, log *slog.Logger) *progressReporter {
	return &progressReporter{every: every, log: log, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// countResponse notes that the server has sent a response. It is safe for concurrent use, and does not block.
func (r *progressReporter) countResponse() {
	if r.responses.Add(1)%r.every == 0 {
		select {
		case r.wake <- struct{}{}:
		default: // a wakeup is already pending
		}
	}
}

// start prints the lines to stdout in a background goroutine, until stop is called. counts returns their figures.
func (r *progressReporter) start(stdout io.Writer, counts func() (requests uint64, sessions int)) {
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	go func() {
		defer close(r.done)
		if err := r.print(ctx, stdout, counts); err != nil {
			r.log.Warn("stopped printing progress lines", "error", err)
		}
	}()
}

// print returns nil when ctx is done, or the error of a write to stdout.
func (r *progressReporter) print(ctx context.Context, stdout io.Writer, counts func() (uint64, int)) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var lastRequests uint64
	var lastSessions int
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
			tick.Reset(time.Second)
		case <-tick.C:
		}
		requests, sessions := counts()
		if requests == lastRequests {
			continue
		}
		_, err := fmt.Fprintf(stdout, "operations %d (+%d), sessions %d (%+d)\n",
			requests, requests-lastRequests, sessions, sessions-lastSessions)
		if err != nil {
			return err
		}
		lastRequests, lastSessions = requests, sessions
	}
}

// stop stops printing progress lines. It waits at most progressTimeout for the last line, because standard output may
// be blocked, for example by a pager. It does nothing if r is nil or has not been started.
func (r *progressReporter) stop() {
	if r == nil || r.cancel == nil {
		return
	}
	r.cancel()
	select {
	case <-r.done:
	case <-time.After(progressTimeout):
		r.log.Warn("standard output is blocked; the last progress line was not written")
	}
}
