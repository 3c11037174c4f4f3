package state

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestDrainReportsAFailedRecopy checks that drain fails if it cannot recopy what flushes have written during its last
// batch. Those keys have left the backlog, so nothing else would copy them.
func TestDrainReportsAFailedRecopy(t *testing.T) {
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	storePage(t, m, 0, 10)
	rest := c.take().keys
	storePage(t, m, 1, 10)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.pace = func() error { // Only the batch calls the pacer, so the batch succeeds and the following recopy fails.
		cancel()
		return nil
	}
	if err := c.drain(ctx, rest); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the error of the recopy", err)
	}
}

// TestLastFlushIsCopied checks a flush that ends after the compaction has drained its backlog.
func TestLastFlushIsCopied(t *testing.T) {
	testutil.LargeButRaced(t)
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	storePage(t, m, 0, 10)
	lastFlush := c.take()

	// Act as a flush that has written its items, but has yet to add them to the backlog.
	m.flushMu.Lock()
	c.backlog.bytes = 1 // This estimate shows when the compaction has taken the backlog.
	finished := make(chan error, 1)
	go func() { finished <- c.finish(t.Context()) }()
	testutil.Eventually(t, "the compaction has taken its backlog", func() bool {
		c.backlogMu.Lock()
		defer c.backlogMu.Unlock()
		return c.backlog.bytes == 0
	})
	c.backlogMu.Lock()
	c.backlog = lastFlush
	c.backlogMu.Unlock()
	m.flushMu.Unlock()

	testutil.OK(t, <-finished)
	defer c.file.Close()
	defer c.from.Close()
	if m.db != c.to || !maps.Equal(sessionsIn(t, c.to), sessionsIn(t, c.from)) {
		t.Error("the new file is not in use, or has other contents")
	}
}
