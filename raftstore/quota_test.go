package raftstore

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/wire"
)

// TestQuota checks that a node treats an exhausted disk quota like a nearly full disk, even if the file system has free
// space: it refuses new sessions before writes to the Raft log start to fail.
func TestQuota(t *testing.T) { testutil.Bubble(t, testQuota) }

func testQuota(t *testing.T) {
	var said logBuffer
	var quota atomic.Bool
	quota.Store(true)
	cfg := Config{Dir: t.TempDir(), Name: "n1", DiskReserve: 1 << 20, Logger: slog.New(slog.NewTextHandler(&said, nil))}
	cfg.hooks.LogFiles = func(path string, opts raftlog.Options) (raftlog.Files, error) {
		f, err := raftlog.OpenFiles(path, opts)
		return quotaFiles{f, &quota}, err
	}
	s, err := Open(cfg)
	testutil.OK(t, err)
	defer s.Close()
	n := 0
	answers := func(want error) func() bool {
		return func() bool {
			n++
			return s.Add(t.Context(), fmt.Append(nil, "id", n), []byte("data"), time.Hour) == want
		}
	}
	testutil.Eventually(t, "a session is refused", answers(wire.NotOK))
	if line := `msg="the disk is nearly full"`; !strings.Contains(said.String(), line) ||
		!strings.Contains(said.String(), "disk quota exceeded") {
		t.Errorf("the log says:\n%s", &said)
	}
	quota.Store(false)
	testutil.Eventually(t, "a session is stored", answers(nil))
}

// quotaFiles wraps the Raft log files to simulate an exceeded disk quota. While its field quota is true, Preallocate
// fails with EDQUOT.
type quotaFiles struct {
	raftlog.Files
	quota *atomic.Bool
}

func (l quotaFiles) Preallocate(bytes int64) (int64, error) {
	if l.quota.Load() {
		return 0, syscall.EDQUOT
	}
	return bytes, nil
}

// logBuffer collects log output. Its Write and String methods are safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.String()
}
