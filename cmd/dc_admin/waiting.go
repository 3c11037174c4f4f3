package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/app/admin"
)

// The timing of notices. These are variables so that tests can change them.
var (
	firstNotice      = 3 * time.Second  // without progress, before dc_admin prints what it waits for
	noticeInterval   = 30 * time.Second // between further notices
	diagnosisTimeout = 3 * time.Second  // for finding out what a command waits for
)

// An activity tracks whether a command makes progress. It is safe for concurrent use.
type activity struct {
	steps   atomic.Uint64 // counts progress
	paused  atomic.Int32  // is positive while the command waits for the user, or for the reader of its output
	reading atomic.Int32  // is positive while the command waits for input
}

// pause suppresses notices until resume is called.
func (a *activity) pause() (resume func()) {
	a.paused.Add(1)
	return func() {
		a.steps.Add(1)
		a.paused.Add(-1)
	}
}

// watch calls notify when there has been no progress for firstNotice, and then every noticeInterval, until ctx is done.
// It passes the result of reason to notify.
func (a *activity) watch(ctx context.Context, reason func(context.Context) string, notify func(reason string)) {
	for delay := firstNotice; ; {
		steps := a.steps.Load()
		stalled := func() bool { return ctx.Err() == nil && a.paused.Load() == 0 && a.steps.Load() == steps }
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
		if delay = firstNotice; !stalled() {
			continue
		}
		if why := reason(ctx); stalled() {
			notify(why)
			delay = noticeInterval
		}
	}
}

// reportWaits prints a notice whenever the command stalls, until stop is called.
func (c *call) reportWaits(ctx context.Context, conn *connector) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	start := time.Now()
	var wg sync.WaitGroup
	wg.Go(func() {
		c.activity.watch(ctx, func(ctx context.Context) string { return c.waitReason(ctx, conn) }, func(why string) {
			c.clearProgress()
			fmt.Fprintf(c.stderr, "%s: still running after %v: %s\n", program, time.Since(start).Round(time.Second),
				sanitize(why))
		})
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// waitReason finds out what the command waits for.
func (c *call) waitReason(ctx context.Context, conn *connector) string {
	at := conn.address()
	switch {
	case c.activity.reading.Load() > 0:
		return "waiting for input"
	case conn.used.Load() == nil:
		return "working on local files"
	case at.Network() == "fd": // there can be no second connection
		return fmt.Sprintf("waiting for %v", at)
	}
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	client := admin.NewClient(at.Dial)
	defer client.Close()
	s, err := client.Status(ctx)
	switch {
	case errors.Is(err, admin.ErrProxy):
		return fmt.Sprintf("waiting for %v", at)
	case err != nil:
		return fmt.Sprintf("%v does not respond", at)
	case s.Doing != "":
		return s.Node + " is " + s.Doing
	case admin.Leaderless(s):
		members, _ := client.Members(ctx) // WhyNoLeader says less without them
		if len(members) == 0 && s.Voter {
			return "waiting for the cluster to have a leader"
		}
		return "waiting for the cluster to have a leader: " + admin.WhyNoLeader(s, members)
	case s.Reason != "":
		return s.Node + " is not ready: " + s.Reason
	}
	return "waiting for " + s.Node + " to complete the request"
}

// A watchedWriter suppresses notices during a write, which blocks for as long as a pager does not read.
type watchedWriter struct {
	w        io.Writer
	activity *activity
}

func (w watchedWriter) Write(b []byte) (int, error) {
	defer w.activity.pause()()
	return w.w.Write(b)
}

// A progressWriter counts each write as progress.
type progressWriter struct {
	w        io.Writer
	activity *activity
}

func (w progressWriter) Write(b []byte) (int, error) {
	defer w.activity.steps.Add(1)
	return w.w.Write(b)
}

// A watchedReader counts each read as progress, and records that the command waits for input while a read blocks.
type watchedReader struct {
	r        io.Reader
	activity *activity
}

func (r watchedReader) Read(b []byte) (int, error) {
	r.activity.reading.Add(1)
	defer r.activity.reading.Add(-1)
	defer r.activity.steps.Add(1)
	return r.r.Read(b)
}

// A lockedWriter serializes the writes of several goroutines.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (w *lockedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.w.Write(b)
}
