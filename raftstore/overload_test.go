package raftstore_test

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// startWithSlowableDisk starts a single node with small log entries, and returns it with the duration of its fsyncs.
func startWithSlowableDisk(t *testing.T) (node *testcluster.Node, fsync *atomic.Int64) {
	c := testcluster.Start(t, 1, func(cfg *raftstore.Config) {
		fsync = rafttest.DelayFsync(cfg)
		cfg.BatchBytes = 4 << 10
	})
	return c.Leader(), fsync
}

// addEvery adds sessions of 1 kB at the given interval, each with a timeout of 2 s, and waits for all results.
func addEvery(ctx context.Context, node *testcluster.Node, interval, duration time.Duration) {
	var writes sync.WaitGroup
	for began := time.Now(); time.Since(began) < duration; time.Sleep(interval) {
		id := fmt.Append(nil, time.Now().UnixNano())
		writes.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_ = node.Add(ctx, id, make([]byte, 1000), time.Hour) // Some of these writes are meant to fail.
		})
	}
	writes.Wait()
}

func TestOverloadIsCountedWhileItLasts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node, fsync := startWithSlowableDisk(t)
		fsync.Store(int64(100 * time.Millisecond))
		addEvery(t.Context(), node, 200*time.Millisecond, 3*time.Second)
		if got := symptom.Overloads(node.Store); got != 0 {
			t.Errorf("got %d overloads from a slow disk that keeps up", got)
		}
		addEvery(t.Context(), node, 10*time.Millisecond, 6*time.Second)
		if got := symptom.Overloads(node.Store); got < 10 {
			t.Errorf("got %d overloads, want one for most entries", got)
		}
	})
}

// TestRetriedWritesAreNoOverload sends more writes at once than the leader queues. Their timeout is so long that all of
// them succeed when they are retried.
func TestRetriedWritesAreNoOverload(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node, fsync := startWithSlowableDisk(t)
		fsync.Store(int64(100 * time.Millisecond))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var writes sync.WaitGroup
		for i := range 300 {
			writes.Go(func() {
				if err := node.Add(ctx, fmt.Append(nil, i), make([]byte, 1000), time.Hour); err != nil {
					t.Errorf("write %d: %v", i, err)
				}
			})
		}
		writes.Wait()
		if got := symptom.Overloads(node.Store); got != 0 {
			t.Errorf("got %d overloads", got)
		}
	})
}

// TestSlowRestoreIsNoOverload restores a backup so slowly that its parts, and a client's writes, are queued for more
// than a second.
func TestSlowRestoreIsNoOverload(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node, fsync := startWithSlowableDisk(t)
		for i := range 60 {
			testutil.OK(t, node.Add(t.Context(), fmt.Append(nil, i), make([]byte, 30<<10), time.Hour))
		}
		var backup bytes.Buffer
		testutil.OK(t, node.Backup(t.Context(), &backup))
		fsync.Store(int64(600 * time.Millisecond))
		var client sync.WaitGroup
		client.Go(func() { addEvery(t.Context(), node, time.Second, 10*time.Second) })
		_, err := node.Restore(t.Context(), &backup, true)
		client.Wait()
		testutil.OK(t, err)
		if got := symptom.Overloads(node.Store); got != 0 {
			t.Errorf("got %d overloads", got)
		}
	})
}
