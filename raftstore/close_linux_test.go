package raftstore

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// flushHookMachine is a state machine that runs a callback whenever Raft flushes it, for example to take a snapshot.
type flushHookMachine struct {
	raftnode.Machine
	begins func()
}

func (m flushHookMachine) Flush() error {
	m.begins()
	return m.Machine.Flush()
}

// TestCloseOnFullDisk checks that a node stops when it is closed during a snapshot, even though the disk is too full to
// write the state file.
func TestCloseOnFullDisk(t *testing.T) { testutil.Bubble(t, testCloseOnFullDisk) }

func testCloseOnFullDisk(t *testing.T) {
	disk, logs := testutil.SmallDisk(t, 16<<20), t.TempDir()
	cfg := Config{Dir: filepath.Join(disk, "data"), Name: "n1", DiskReserve: -1}
	cfg.hooks.LogFiles = func(path string, opts raftlog.Options) (raftlog.Files, error) {
		return raftlog.OpenFiles(filepath.Join(logs, filepath.Base(path)), opts)
	}
	flushes := make(chan struct{})
	cfg.hooks.Machine = func(m *state.Machine) (raftnode.Machine, func(uint64)) {
		return flushHookMachine{m, sync.OnceFunc(func() { close(flushes) })}, nil
	}
	s, err := Open(cfg)
	testutil.OK(t, err)
	defer s.Close()
	data := make([]byte, 10_000)
	testutil.Until(t, s.Ready)
	testutil.OK(t, s.Add(t.Context(), []byte("first"), data, time.Hour))
	testutil.FillDisk(t, disk, 0)
	for i := range 200 {
		testutil.OK(t, s.Add(t.Context(), fmt.Append(nil, i), data, time.Hour))
	}
	if err := s.Backup(t.Context(), io.Discard); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("Backup on a full disk: got %v, want ENOSPC", err)
	}
	go func() { _ = s.node.Load().Raft.Snapshot(1) }()
	<-flushes
	if err := s.Close(); err != nil && strings.Contains(err.Error(), "has not stopped") {
		t.Error(err)
	}
}
