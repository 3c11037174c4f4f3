package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// fillLog stores large values until a write fails, and returns the number of values stored.
func fillLog(t *testing.T, ctx context.Context, c *client.Client) (stored int) {
	t.Helper()
	r := wire.Record{Value: make([]byte, wire.MaxValue/2), Timeout: time.Hour}
	for ; ; stored++ {
		if _, err := c.Put(ctx, fmt.Append(nil, "record", stored), r, wire.Condition{}); err != nil {
			break
		}
	}
	if ctx.Err() != nil {
		t.Fatal("the disk does not get full")
	}
	return stored
}

// TestDiskFull checks that a node whose disk is full exits with a clear error, and still has every acknowledged write
// when it restarts with free space.
func TestDiskFull(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	s := startSingle(t, ctx, "n1")
	fi, err := os.Stat(filepath.Join(s.Dir, "raft.db"))
	testutil.OK(t, err)
	// Simulate a full disk by limiting the size of every file to the current size of the Raft log.
	limit := unix.Rlimit{Cur: uint64(fi.Size()), Max: unix.RLIM_INFINITY}
	testutil.OK(t, unix.Prlimit(s.Pid(), unix.RLIMIT_FSIZE, &limit, nil))
	c := connect(t, s)
	data := bytes.Repeat([]byte("0123456789"), 3000)
	const stored = 50
	addMany(t, ctx, s, stored, data)
	records := fillLog(t, ctx, c)
	wantExit(t, ctx, s, 1, "disk failed: write")
	testutil.OK(t, s.Start())
	waitLeader(t, ctx, s)
	for i := range stored {
		if got, err := c.Get(ctx, fmt.Append(nil, "id", i)); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("session %d of %d: %d bytes, %v", i, stored, len(got), err)
		}
	}
	for i := range records {
		if r, err := c.Load(ctx, fmt.Append(nil, "record", i), true); err != nil || len(r.Value) != wire.MaxValue/2 {
			t.Fatalf("record %d of %d: %d bytes, %v", i, records, len(r.Value), err)
		}
	}
	testutil.OK(t, c.Add(ctx, []byte("more"), data, time.Hour))
}

// TestLeadersDiskFull checks that a leader whose disk is full exits without waiting for its pending requests. It must
// report the disk failure, and no shutdown timeout.
func TestLeadersDiskFull(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startStableCluster(t, "-timeout", longTimeout)
	leader := waitLeader(t, ctx, servers...)
	fi, err := os.Stat(filepath.Join(leader.Dir, "raft.db"))
	testutil.OK(t, err)
	limit := unix.Rlimit{Cur: uint64(fi.Size()), Max: unix.RLIM_INFINITY}
	testutil.OK(t, unix.Prlimit(leader.Pid(), unix.RLIMIT_FSIZE, &limit, nil))
	c := connect(t, leader)
	// Write until one write fails. Nothing is sent after that, so the leader must exit because of that one failure.
	fillLog(t, ctx, c)
	wantExit(t, ctx, leader, 1, "disk failed: write")
	if strings.Contains(leader.Log(), "within") {
		t.Errorf("the log reports a timeout:\n%s", leader.Log()[max(0, len(leader.Log())-1000):])
	}
}
