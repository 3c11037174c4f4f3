package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
)

// These variables control the notices that dc_admin prints when a command stalls. They are variables so that tests can
// change them.
var (
	// firstNotice is how long a command may stall before the first "still running" notice.
	firstNotice      = 3 * time.Second
	noticeInterval   = 30 * time.Second // noticeInterval is the time between repeated "still running" notices.
	diagnosisTimeout = 3 * time.Second  // time allowed to find out why the command has stalled
)

// An activity tracks whether a command makes progress. It is safe for concurrent use.
type activity struct {
	steps   atomic.Uint64 // incremented whenever the command makes progress
	paused  atomic.Int32  // paused is positive while the command is blocked on a prompt or on writing its output.
	reading atomic.Int32  // positive while the command is blocked reading its input
}

// pause suppresses the "still running" notices until resume is called.
func (a *activity) pause() (resume func()) {
	a.paused.Add(1)
	return func() {
		a.steps.Add(1)
		a.paused.Add(-1)
	}
}

// watch reports stalls of the running command until ctx is done. After the command has made no progress for the
// duration firstNotice, watch gets the cause from the first callback and passes it to notify. It repeats this every
// noticeInterval while the stall lasts.
func (a *activity) watch(ctx context.Context, reason func(context.Context) string, notify func(reason string)) {
	for delay := firstNotice; ; {
		steps := a.steps.Load()
		stalled := func() bool { return ctx.Err() == nil && a.paused.Load() == 0 && a.steps.Load() == steps }
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
		delay = firstNotice
		if !stalled() {
			continue
		}
		if why := reason(ctx); stalled() {
			notify(why)
			delay = noticeInterval
		}
	}
}

// reportWaits prints a "still running" notice on stderr whenever the command stalls, until stop is called.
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

// waitReason returns a description of why the command has stalled. If necessary, it queries the node over a second
// connection.
func (c *call) waitReason(ctx context.Context, conn *connector) string {
	at := conn.address()
	switch {
	case c.activity.reading.Load() > 0:
		return "waiting for input"
	case conn.used.Load() == nil:
		return "working on local files"
	// Asking the node why the command has stalled needs a second connection, which is impossible if the address is an
	// inherited file descriptor.
	case at.Network() == "fd":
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
		// Ignore the error: the member list only adds detail to the explanation of the stall.
		members, _ := client.Members(ctx)
		if len(members) == 0 && s.Voter {
			return "waiting for the cluster to have a leader"
		}
		return "waiting for the cluster to have a leader: " + admin.WhyNoLeader(s, members)
	case s.Reason != "":
		return s.Node + " is not ready: " + s.Reason
	}
	return "waiting for " + s.Node + " to complete the request"
}

// A watchedWriter suppresses the "still running" notices during each write, because a write to a pager can block
// indefinitely.
type watchedWriter struct {
	w        io.Writer
	activity *activity
}

func (w watchedWriter) Write(b []byte) (int, error) {
	defer w.activity.pause()()
	return w.w.Write(b)
}

// A progressWriter counts each write as a sign that the running command is making progress. dc_admin prints its "still
// running" notice only when there is no such sign.
type progressWriter struct {
	w        io.Writer
	activity *activity
}

func (w progressWriter) Write(b []byte) (int, error) {
	defer w.activity.steps.Add(1)
	return w.w.Write(b)
}

// A watchedReader records each read as progress of the command. While a read blocks, it marks the command as waiting
// for input.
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

// A lockedWriter serializes concurrent writes to w.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (w *lockedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.w.Write(b)
}
