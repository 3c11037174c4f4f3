package raftnode

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// A fullMachine is a machine whose disk has no room for a flush.
type fullMachine struct {
	*machine
	flushes atomic.Int64
}

func (m *fullMachine) Flush() error {
	m.flushes.Add(1)
	return syscall.ENOSPC
}

// TestFailedTrimsAreLoggedOnce checks that a trim that keeps failing on a full disk does not flood the log.
func TestFailedTrimsAreLoggedOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const attempts = 30
		m := &fullMachine{machine: &machine{entered: make(chan struct{}, 2), let: make(chan struct{})}}
		close(m.let)
		var messages testutil.Buffer
		o := options(t, m, raftlog.Options{OpenFiles: openMemoryFiles})
		o.Logger = slog.New(slog.NewTextHandler(&messages, nil))
		o.LogBytes = 1 << 10
		o.Timing.Trim = 100 * time.Millisecond
		n, err := Start(o)
		testutil.OK(t, err)
		defer n.Close()
		testutil.OK(t, n.Bootstrap([]Member{{ID: n.ID(), Address: "local"}}))
		n.StartElection(t.Context())
		<-n.Leads()
		// The large write can start a trim before it is applied, and Raft takes no snapshot of an empty state.
		_, err = n.Propose([]byte{0})()
		testutil.OK(t, err)
		_, err = n.Propose(make([]byte, o.LogBytes))()
		testutil.OK(t, err)

		testutil.Eventually(t, "the trim is retried", func() bool { return m.flushes.Load() > attempts })
		if got := strings.Count(messages.String(), "trimming the log failed"); got != 1 {
			t.Errorf("%d failed trims were logged %d times, want once", attempts, got)
		}
	})
}
